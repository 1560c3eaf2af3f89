package input

import "net/url"

// WithoutPassword returns a URL for a message. Any other text stays as it is.
func WithoutPassword(address string) string {
	u, err := url.Parse(address)
	if err != nil || u.User == nil {
		return address
	}
	return u.Redacted()
}
