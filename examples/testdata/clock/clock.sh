# Makes each pause advance the clock tenfold instead of waiting, and prints the seconds that pass.
unset SECONDS # it becomes an ordinary variable
SECONDS=0

sleep() {
  SECONDS=$((SECONDS + 10 * $1))
  echo "slept $((10 * $1))" >&2
}
