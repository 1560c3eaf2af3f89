// Package wire defines the JSON forms that the HTTP API and its clients exchange, each in one
// place and for both directions: items, transactions and their results, the lines of watches,
// bulk loads and exports, settings, members, pins, and problems with the table of codes.
//
// Requests are parsed strictly: Parse rejects unknown fields, duplicate fields, null and
// invalid UTF-8, and its error names the place. Responses are parsed leniently: Unmarshal ignores
// unknown fields, so that an old client understands a newer node.
//
// Keys and values are bytes. If they are valid UTF-8, a field such as "key" holds them as a
// plain string. Otherwise the field "key_base64" holds them in base64 (standard alphabet,
// padded). Requests may use either field. The lines of streams and bulk loads also have base64
// for text that takes more than 16 MiB with its escapes.
//
// The package does no I/O. Of HTTP it knows only the status codes of problems. Functions named
// Append… are for hot paths: they allocate memory only to extend dst.
package wire
