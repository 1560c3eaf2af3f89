#!/usr/bin/env bash
# Prints the version of this checkout. cmd/sett/VERSION names the release; git says whether the commit is before or after its tag.
set -euo pipefail
cd "$(dirname "$0")/.."
release=v$(tr -d '[:space:]' <cmd/sett/VERSION)

if [ ! -e .git ] || ! commits=$(git rev-list --count HEAD 2>/dev/null); then
  echo "$release" # an archive of the source
elif ! git describe --tags --match "$release" --abbrev=12 --dirty 2>/dev/null; then
  echo "$release-dev.$commits.g$(git describe --always --exclude '*' --abbrev=12 --dirty)"
fi
