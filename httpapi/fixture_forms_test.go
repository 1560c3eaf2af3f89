package httpapi_test

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// problem is the body of every error.
type problem = wire.Problem

// statusOf returns the status and the title of a code.
func statusOf(c kv.Code) (int, string) {
	p := wire.NewProblem(&kv.Error{Code: c})
	return p.Status, p.Title
}

// form is the JSON form of a key as a client reads it.
type form struct {
	Key            *string     `json:"key"`
	KeyBase64      []byte      `json:"key_base64"`
	Value          *string     `json:"value"`
	ValueBase64    []byte      `json:"value_base64"`
	CreateRevision kv.Revision `json:"create_revision"`
	ModRevision    kv.Revision `json:"mod_revision"`
	Version        uint64      `json:"version"`
	ContentType    string      `json:"content_type"`
	ExpiresAt      *time.Time  `json:"expires_at"`
}

func (f *form) key() string {
	if f.Key != nil {
		return *f.Key
	}
	return string(f.KeyBase64)
}

func (f *form) value() string {
	if f.Value != nil {
		return *f.Value
	}
	return string(f.ValueBase64)
}

func parseForm(t testing.TB, text []byte) *form {
	t.Helper()
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	f := new(form)
	if err := dec.Decode(f); err != nil {
		t.Fatalf("%q: %v", text, err)
	}
	return f
}
