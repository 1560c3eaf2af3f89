# Shortens the output of `go test -v`. It keeps each package's result, the log of each test that did not pass, and all
# other output of a package that failed. It marks skipped tests, and names slow ones.
#
# With -v long=FILE, a test that long.Test has skipped is not marked. Its package and name go to FILE.

/^=== (RUN|PAUSE|CONT|NAME) / { test = $3; next }
/^ *--- (PASS|FAIL|SKIP): / {
  if ($2 == "FAIL:") printf "%s\n%s", $0, logs[$3]
  if (/^--- PASS/ && substr($4, 2) + 0 >= 5) print "slow:", $3, $4
  if ($2 == "SKIP:" && long != "" && logs[$3] ~ /: a long test; /) {
    split($3, path, "/")
    postponed[path[1]]
  } else if ($2 == "SKIP:") printf "!!! SKIPPED: %s\n%s", $3, logs[$3]
  delete logs[$3]
  test = ""
  next
}
/^(ok  |FAIL|\?   )\t/ {
  if ($1 == "FAIL") for (test in logs) printf "%s", logs[test] # a panic or a timeout leaves tests without a result
  for (test in postponed) print $2, test >long
  split("", postponed)
  split("", logs)
  test = ""
  print
  fflush()
  next
}
{ logs[test] = logs[test] $0 "\n" }
END { for (test in logs) printf "%s", logs[test] }
