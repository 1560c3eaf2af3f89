// Package input reads the values and files that people give to Sett. It has one parser for each kind of value. Flags,
// environment variables, YAML and HTTP all use these parsers, so a value means the same everywhere.
//
// The parsers ignore blanks around a value and the case of letters. They reject a value that has two likely meanings.
// Their errors begin with "want" and don't repeat the value: the caller names the value and its source.
package input
