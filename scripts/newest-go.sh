#!/usr/bin/env bash
# Fails unless $GO is the newest patch release of a Go that still gets security fixes. Go fixes its vulnerabilities only
# in such releases, and the binary contains its standard library. The module proxy knows the versions.
set -euo pipefail
refuse() { echo "$1; TRIAL=1 builds a release that can't be published" >&2; exit 1; }
newest() { "${GO:-go}" list -m -f '{{.Version}}' "go@$1"; }

[[ $("${GO:-go}" env GOVERSION) =~ ^go(1\.([0-9]+)\.[0-9]+) ]] || refuse "this Go is not a released one"
version=${BASH_REMATCH[1]} minor=${BASH_REMATCH[2]}
patch=$(newest "1.$minor") && latest=$(newest latest) || refuse "the newest version of Go is unknown"
IFS=. read -r _ latest_minor _ <<<"$latest"
((latest_minor - minor <= 1)) || refuse "Go $version gets no security fixes any more; build with Go $latest"
[ "$version" = "$patch" ] || refuse "Go $version lacks the fixes of Go $patch; build with that"
