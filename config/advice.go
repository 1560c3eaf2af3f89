package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// adviceCode is the type of the code of a finding that can be switched off.
var adviceCode = valueType[string]{"code", func(s string) (string, error) {
	s = input.Word(s)
	switch gravity, known := health.Codes()[kv.FindingCode(s)]; {
	case s == health.AllAdvice || slices.Contains(health.Advice(), s):
		return s, nil
	case known:
		return "", fmt.Errorf("%s has the severity %s, and only advice can be switched off", s, gravity)
	}
	return "", fmt.Errorf("want %s, or some of %s", health.AllAdvice, strings.Join(health.Advice(), ", "))
}, same}
