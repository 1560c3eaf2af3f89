package wire

import (
	"strings"
	"testing"
)

func TestErrorsNameTheMistake(t *testing.T) {
	for body, want := range map[string]string{
		"{\n\"then\":[],\n}":       "in line 2",
		`{"then":[],}`:             "invalid character ','",
		"// note\n{}":              "invalid character '/'",
		`{'then':[]}`:              "at byte 1: invalid character",
		`{“then”:[]}`:              "invalid character '“'",
		`{then:[]}`:                "invalid character 'h'",
		`{"C:\Users":1}`:           "invalid escape sequence",
		"{\"a\nb\":1}":             "in string",
		"{\"caf\xe9\":1}":          "invalid UTF-8",
		`{"if":[{"exists":"no"}]}`: "no quotes around it",

		`{"then":[{"put":  "System.Collections.Hashtable"}]}`: `bad value at "/then/0/put"`,
		`{"if":[{"key":"a","version":"@{eq=1}"}]}`:            `bad value at "/if/0/version"`,
		`{"then":[{"incr":{"key":"a","by":"1"}}]}`:            "no quotes around it",
		`{"then":[{"put":{"key":"a","value":1}}]}`:            "put it in double quotes",
		`{"then":[{"put":{"key":"a","value":{}}}]}`:           "encode it as a string",
	} {
		if _, err := ParseTxn([]byte(body), limits, free); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", body, err, want)
		}
	}
}
