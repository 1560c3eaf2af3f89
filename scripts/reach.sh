#!/usr/bin/env bash
# Reads the names of changed files, one a line, and prints the packages whose tests the change can reach:
#
#   changed ./fsm    the package owns a changed file: its code, tests, test data or embedded files
#   reached ./node   its tests import changed code, run a program with that code, or read a changed file
set -euo pipefail
cd "$(dirname "$0")/.."

files=$(cat)
module=$(go list -m)
# Each line has a package, its imports, a bar, and the imports of its tests.
graph=$(go list -e -f '{{.ImportPath}} {{join .Imports " "}} | {{join .TestImports " "}} {{join .XTestImports " "}}' \
  ./... | sed "s,$module/,./,g")

# mentioning LABEL TEXT OTHER: prints the label and the package of each test file that contains one of two texts.
mentioning() {
  { git grep -lF --untracked -e "$2" -e "$3" -- '*_test.go' || [ $? -eq 1 ]; } | sed "s,/[^/]*\$,,; s,^,$1 ./,"
}

{
  sed 's/^/package /' <<<"$graph"
  mentioning builder 'procs.Build(' './cmd/sett"'
  while read -r file; do
    [ -n "$file" ] || continue
    echo "file ./$file"
    top=${file%%/*}
    [[ $file == *.go ]] || mentioning reader "../$top" "\"..\", \"$top\""
  done <<<"$files"
} | awk '
  function parent(path) { sub(/\/[^\/]*$/, "", path); return path }
  function any(list, set,    words, i) {
    for (i = split(list, words, " "); i > 0; i--) if (words[i] in set) return 1
    return 0
  }
  $1 == "package" { uses[$2] = $0; imports[$2] = substr($0, 1, index($0, "|")) }
  $1 == "builder" && $2 in uses { uses[$2] = uses[$2] " ./cmd/sett" }
  $1 == "reader" { reached[$2] }
  $1 == "file" {
    file = substr($0, 6)
    if (file ~ /^\.\/go\.(mod|sum)$/) for (p in uses) changed[p]
    if (file ~ /\.go$/) reached["./test/importrules"]
    for (owner = parent(file); owner != "." && !(owner in uses); ) owner = parent(owner)
    changed[owner]
    if (file ~ /^\.\/examples\//) reached["./examples"] # its tests build the programs below it
    if (file ~ /^\.\/client\/(python|js)\//) reached["./test/clients"]
    if (file ~ /_test\.go$|\/testdata\//) next
    code[owner]
    code[parent(file)] # the change may have deleted this package
  }
  END {
    do {
      more = 0
      for (p in imports) if (!(p in code) && any(imports[p], code)) code[p] = more = 1
    } while (more)
    for (p in uses) {
      if (p in changed) print "changed", p
      else if (p in reached || any(uses[p], code)) print "reached", p
    }
  }' | sort
