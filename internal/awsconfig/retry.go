package awsconfig

import (
	"cmp"
	"errors"
	"net"
	"time"

	"github.com/cenkalti/backoff/v5"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const maxAttempts = 3

// firstPause precedes the second attempt. Tests shorten it.
var firstPause = 200 * time.Millisecond

// retried repeats a failed request to a service. It does not look at the status, because STS also reports throttling and
// its own failures with 400. It does not repeat after a timeout, which is how a missing metadata service shows.
func retried(fetch fetchFunc) fetchFunc {
	return func(cc *credentials.CredContext) (credentials.Value, error) {
		pause := backoff.NewExponentialBackOff()
		pause.InitialInterval = firstPause
		var first error // a later one may only say that the time is up
		v, err := backoff.Retry(cc.Context, func() (credentials.Value, error) {
			v, err := fetch(cc)
			first = cmp.Or(first, err)
			if e, ok := errors.AsType[net.Error](err); ok && e.Timeout() {
				err = backoff.Permanent(err)
			}
			return v, err
		}, backoff.WithBackOff(pause), backoff.WithMaxTries(maxAttempts))
		if err != nil {
			return v, first
		}
		return v, nil
	}
}
