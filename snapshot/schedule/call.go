package schedule

import "context"

// call asks the goroutine that receives from requests for a result. It ends with ctx, even if the target hangs.
func call[T any](ctx context.Context, requests chan<- chan<- T) (res T, err error) {
	result := make(chan T, 1)
	for {
		select {
		case requests <- result:
			requests = nil
		case res = <-result:
			return res, nil
		case <-ctx.Done():
			return res, context.Cause(ctx)
		}
	}
}
