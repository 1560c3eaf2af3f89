#!/usr/bin/env bash
# last-release.sh DIR writes the source of the last release to DIR, and its static binary to DIR/bin/sett. The tests of
# Compose, the packages and the chart upgrade from it. OLD_BINARY=FILE uses that binary instead of compiling one.
set -euo pipefail
commit=ce83a4dd # 0.3.0

mkdir -p "$1/bin"
git -C "$(dirname "$0")/.." archive "$commit" | tar -x -C "$1"
if [ -n "${OLD_BINARY:-}" ]; then
  cp "$OLD_BINARY" "$1/bin/sett"
else
  CGO_ENABLED=0 go -C "$1" build -trimpath -buildvcs=false -o bin/sett ./cmd/sett
fi
