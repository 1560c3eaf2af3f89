package codec

import (
	"encoding/json"
	"fmt"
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
func DescribeJSON(d *Decoder) string { return PreviewJSON([]byte(d.Rest())) }

// PreviewJSON returns stored JSON as it is. It quotes anything else.
func PreviewJSON(data []byte) string {
	if !json.Valid(data) {
		return Preview(data)
	}
	return string(data)
}
