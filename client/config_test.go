package client_test

import (
	"crypto/tls"
	"net/http"
	"testing"

	"github.com/settkv/sett/client"
)

func TestSchemeOfAnEndpointFollowsFromTheCredentials(t *testing.T) {
	for _, c := range []struct {
		cfg         client.Config
		given, want string
	}{
		{client.Config{}, "n1:8080", "http://n1:8080"},
		{client.Config{TLS: &tls.Config{}}, "127.0.0.1:8080", "https://127.0.0.1:8080"},
		{client.Config{Token: "t"}, "n1:8080", "https://n1:8080"},
		{client.Config{User: "u"}, "n1:8080", "https://n1:8080"},
		{client.Config{}, "u:p@n1:8080", "https://u:xxxxx@n1:8080"},
		{client.Config{Token: "t"}, "localhost:8080", "http://localhost:8080"},
		{client.Config{Token: "t"}, "[::1]:8080/", "http://[::1]:8080"},
		{client.Config{Token: "t", TLS: &tls.Config{}}, "http://n1:8080", "http://n1:8080"},
	} {
		c.cfg.Endpoints = []string{c.given}
		cl, err := client.New(c.cfg)
		if err != nil {
			t.Fatal(err)
		}
		if got := cl.Endpoints()[0]; got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestNewRejectsFieldsThatItWouldIgnore(t *testing.T) {
	for _, cfg := range []client.Config{
		{HTTPClient: &http.Client{}, TLS: &tls.Config{}}, {HTTPClient: &http.Client{}, HTTP2: true},
		{Token: "t", User: "u"}, {Password: "p"},
	} {
		if _, err := client.New(cfg); err == nil {
			t.Errorf("%+v was accepted", cfg)
		}
	}
}
