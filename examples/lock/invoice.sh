#!/bin/sh
# Prints the next invoice number. Any number of machines may run it at the same time.
set -eu

if [ "${1-}" != --locked ]; then
	exec sett lock examples/invoicing --wait 1m -- sh "$0" --locked
fi

# Exit code 3 means that the key is absent. Other failures must not restart the numbers.
last=$(sett get examples/invoice) || [ $? = 3 ]
case $last in *[!0-9]* | 0?*)
	echo "examples/invoice is not a number" >&2
	exit 1
	;;
esac
next=$((${last:-0} + 1))

# The real work belongs here.

# Exit code 4 means that the lock was lost.
sett txn >/dev/null <<EOF
{"if":   [{"key": "$SETT_LOCK_KEY", "fence": $SETT_LOCK_FENCE}],
 "then": [{"put": {"key": "examples/invoice", "value": "$next"}}]}
EOF
echo "$next"
