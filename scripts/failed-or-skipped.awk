# Shortens the output of `go test -v`. It keeps each package's result, the log of each test that did not pass, and all
# other output of a package that failed. It marks skipped tests.

/^=== (RUN|PAUSE|CONT|NAME) / { test = $3; next }
/^ *--- (PASS|FAIL|SKIP): / {
  if ($2 == "FAIL:") printf "%s\n%s", $0, logs[$3]
  if ($2 == "SKIP:") printf "!!! SKIPPED: %s\n%s", $3, logs[$3]
  delete logs[$3]
  test = ""
  next
}
/^(ok  |FAIL|\?   )\t/ {
  if ($1 == "FAIL") for (test in logs) printf "%s", logs[test] # a panic or a timeout leaves tests without a result
  split("", logs)
  test = ""
  print
  fflush()
  next
}
{ logs[test] = logs[test] $0 "\n" }
END { for (test in logs) printf "%s", logs[test] }
