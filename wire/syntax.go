package wire

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"
)

// SyntaxCause describes a syntax error in JSON, and names the likely mistake. err is the parser's error, and rest the
// input from the position of the error.
func SyntaxCause(err error, rest []byte) string {
	text := err.Error()
	first, _ := utf8.DecodeRune(rest)
	switch {
	case strings.Contains(text, "invalid UTF-8"):
		return text + " (save the text as UTF-8; binary data goes into key_base64 or value_base64)"
	case strings.Contains(text, "escape sequence"):
		return text + ` (write a backslash as \\)`
	case strings.Contains(text, "in string"):
		return text + ` (close the string, or write a line end as \n and a tab as \t)`
	case first == '#' || bytes.HasPrefix(rest, []byte("//")) || bytes.HasPrefix(rest, []byte("/*")):
		return text + " (JSON has no comments)"
	case strings.ContainsRune("'‘’“”„", first):
		return text + ` (JSON takes straight double quotes: ")`
	case first == ',' || first == ']' || first == '}':
		return text + " (look for a comma too many, or a missing value)"
	case first == '`':
		return text + " (remove the Markdown around the JSON)"
	case unicode.IsLetter(first) && strings.Contains(text, "at start of") || strings.Contains(text, "in literal"):
		return text + " (names and text need double quotes, which a shell may have removed)"
	}
	return text
}

// depthAdvice returns advice if rest begins with the text that PowerShell writes for a deeply nested value, or else "".
func depthAdvice(rest []byte) string {
	if bytes.HasPrefix(rest, []byte(`"System.`)) || bytes.HasPrefix(rest, []byte(`"@{`)) {
		return " (PowerShell has replaced it with text: use ConvertTo-Json -Depth 10)"
	}
	return ""
}

// foreignField returns advice if name is a field that Consul or etcd writes, or else "".
func foreignField(name string) string {
	switch name {
	case "flags", "Flags", "LockIndex", "CreateIndex", "ModifyIndex":
		return ". Consul writes this field, and values in base64: give its unchanged output to sett import"
	case "header", "kvs", "lease":
		return ". etcd writes this field, and keys and values in base64: give its unchanged output to sett import"
	}
	return ""
}

// layoutAdvice returns advice if a line of a bulk load is not exactly one JSON object, or else "".
func layoutAdvice(line []byte) string {
	line = bytes.TrimSpace(line)
	switch {
	case bytes.HasPrefix(line, []byte("[")):
		return "; a line takes one object, not an array: sett import loads arrays, also those of Consul"
	case bytes.HasPrefix(line, []byte(`{"header":`)):
		return "; it looks like a response of etcd, which sett import loads"
	case bytes.Equal(line, []byte("{")):
		return "; a line takes one whole object: use jq -c, or sett import, which loads indented JSON"
	case bytes.Contains(line, []byte("}{")):
		return "; each object needs a line of its own: curl keeps line ends with --data-binary, but not with -d"
	case !bytes.HasPrefix(line, []byte("{")):
		return `; a line takes an object such as {"key":"a","value":"1"}`
	}
	return ""
}
