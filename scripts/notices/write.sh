#!/usr/bin/env bash
# write.sh BINARY PACKAGE VERSION DIR writes the licences of a program's libraries, and its SBOM, to DIR. Run it in the module that
# has built BINARY from PACKAGE, with the same GOOS and GOARCH. It fails for a licence that rules.json lacks.
set -euo pipefail
export CGO_ENABLED=0 LC_ALL=C
binary=$1 package=$2 version=$3 out=$4/$(basename "$1") go=${GO:-go}
here=$(cd "$(dirname "$0")" && pwd) cache=$($go env GOMODCACHE)
mkdir -p "$4"

# libraries TEMPLATE prints a line for each package of a library.
libraries() { $go list -deps -f "{{if and .Module (not .Module.Main)}}$1{{end}}" "$package" | sort -u; }

libraries '{{with .Module}}{"Path":"{{.Path}}","Version":"{{.Version}}","Time":"2000-01-01T00:00:00Z","Dir":{{printf "%q" .Dir}}}{{end}}' |
  "$here/../../bin/go-licence-detector" -rules "$here/rules.json" -overrides "$here/overrides.json" -noticeTemplate "$here/licenses.tmpl" -noticeOut "$out.tmp"
text=$(<"$out.tmp")
rm "$out.tmp"
text=${text//"$cache/"/} text=${text//'$GOMODCACHE/'/}

section() { printf '\n%s\n%s:\n\n' "$(printf -- '-%.0s' {1..80})" "$1" && cat "$2"; }
{
  echo "$text"
  # The tool takes one file of each module. Some have notices too, or packages with other licences.
  { libraries '{{.Module.Dir}}' && libraries '{{.Dir}}'; } | sort -u | while read -r dir; do
    for file in "$dir"/{NOTICE,PATENTS,LICEN[CS]E,COPYING,COPYRIGHT}*; do
      [[ ! -f $file || $text == *"${file#"$cache/"}:"* ]] || section "${file#"$cache/"}" "$file"
    done
  done
  section "The runtime and the standard library of Go" "$($go env GOROOT)/LICENSE"
} >"$out.licenses.txt"

"$here/../../bin/cyclonedx-gomod" bin -json -std -noserial -notimestamp -version "$version" -output "$out.cdx.json" "$binary"
