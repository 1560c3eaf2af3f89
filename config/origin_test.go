package config

import "testing"

func TestOrigins(t *testing.T) {
	for text, want := range map[string]string{
		"https://App.example:443": "https://app.example", "http://localhost:3000": "http://localhost:3000",
		"": "", "*": "", "null": "", "app.example": "", "https://*.example": "", "https://app.example/": "https://app.example", "https://app.example/a": "", "https://me@app.example": "",
	} {
		if got, err := origin.parse(text); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}
