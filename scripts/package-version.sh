#!/usr/bin/env bash
# Prints a version of `git describe`, or any other text, as a version that dpkg and rpm accept. Both then sort it as its commit:
# ~ comes before the release, and + after it.
set -euo pipefail
export LC_ALL=C

version=$1 after=
if [[ $version =~ ^(.+)-([0-9]+)-(g[0-9a-f]+(-dirty)?)$ ]]; then
  version=${BASH_REMATCH[1]} after=+${BASH_REMATCH[2]}.${BASH_REMATCH[3]}
elif [[ $version == *-dirty ]]; then
  version=${version%-dirty} after=+0.dirty
fi
if [[ $version =~ ^v?([0-9]+(\.[0-9]+)+)(-(.+)|(\+.+))?$ ]]; then
  version=${BASH_REMATCH[1]}${BASH_REMATCH[4]:+"~${BASH_REMATCH[4]}"}${BASH_REMATCH[5]}
else
  version=0.0.0~${version:-dev}
fi
printf '%s' "$version$after" | tr -cs 'A-Za-z0-9+~' .
echo
