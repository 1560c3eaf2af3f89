package badgerfile

import "testing"

func TestUserMetaSurvivesInTheContentType(t *testing.T) {
	for userMeta := range 256 {
		if got := UserMeta(ContentType(byte(userMeta))); got != byte(userMeta) {
			t.Errorf("%d came back as %d", userMeta, got)
		}
	}
	for contentType, want := range map[string]byte{
		`text/plain;charset=utf-8;Badger-Meta="7"`: 7,
		"text/plain; charset=utf-8":                0,
		"text/plain; badger-meta=257":              0,
		"text/plain; ;":                            0,
	} {
		if got := UserMeta(contentType); got != want {
			t.Errorf("UserMeta(%q) = %d, want %d", contentType, got, want)
		}
	}
}
