package httpapi

import "net/http"

// mayDescribe reports whether a response with a status may show the cluster's revision and leader. Nobody without a valid token
// learns them.
func (x *exchange) mayDescribe(status int) bool {
	return x.call.Authenticated() && status != http.StatusUnauthorized
}
