package codec

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/settkv/sett/kv"
)

// Preview returns a quoted value, or the beginning of a long one.
func Preview(v []byte) string {
	const most = 64
	if len(v) <= most {
		return fmt.Sprintf("%q", v)
	}
	return fmt.Sprintf("%q… of %d bytes", v[:most], len(v))
}

// DescribeNumbers describes the rest of the input, which consists of unsigned varints.
func DescribeNumbers(d *Decoder) string {
	text := fmt.Sprint(d.Uvarint())
	for len(d.Buf) > 0 {
		text += fmt.Sprint(" ", d.Uvarint())
	}
	return text
}

// DescribeJSON describes the rest of a command, which is JSON.
func DescribeJSON(d *Decoder) string { return PlainJSON([]byte(d.Rest())) }

// PlainJSON returns stored JSON as names and values for people, such as: server id "a", voter true. It quotes anything else.
func PlainJSON(data []byte) string {
	if !json.Valid(data) {
		return Preview(data)
	}
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	text := plainValue(d, "")
	if inner, ok := strings.CutPrefix(text, "("); ok {
		return strings.TrimSuffix(inner, ")")
	}
	return text
}

// wordStart matches the boundary between two words of a name in camel case.
var wordStart = regexp.MustCompile(`([a-z])([A-Z])`)

// plainValue describes the next value of d, which must hold valid JSON. name is the name of its field, in lower case.
func plainValue(d *json.Decoder, name string) string {
	token, _ := d.Token() // the JSON is valid
	switch v := token.(type) {
	case json.Delim:
		if name == "hash" && v == '[' {
			return plainBytes(d)
		}
		var parts []string
		for d.More() {
			field := ""
			if v == '{' {
				key, _ := d.Token()
				field = strings.ToLower(strings.ReplaceAll(wordStart.ReplaceAllString(fmt.Sprint(key), "$1 $2"), "_", " ")) + " "
			}
			parts = append(parts, field+plainValue(d, strings.TrimSpace(field)))
		}
		_, _ = d.Token() // the closing delimiter
		return "(" + strings.Join(parts, ", ") + ")"
	case string:
		if v == (time.Time{}).Format(time.RFC3339) && name == "expires at" {
			return "no time"
		}
		return fmt.Sprintf("%q", v)
	case json.Number:
		if n, err := v.Int64(); err == nil && (name == "history retention" || name == "undo window") {
			return kv.FormatDuration(time.Duration(n))
		}
	case nil:
		return "none"
	}
	return fmt.Sprint(token)
}

// plainBytes returns the rest of an array of bytes in hexadecimal.
func plainBytes(d *json.Decoder) (text string) {
	for d.More() {
		var b byte
		if d.Decode(&b) == nil {
			text += fmt.Sprintf("%02x", b)
		}
	}
	_, _ = d.Token() // the closing delimiter
	return text
}
