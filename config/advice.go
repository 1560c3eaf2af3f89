package config

import (
	"fmt"
	"strings"

	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// adviceCode is the type of the code of a finding that can be switched off.
var adviceCode = valueType[string]{"code", func(s string) (string, error) {
	s = input.Word(s)
	switch gravity, known := finding.Codes()[kv.FindingCode(s)]; {
	case s == finding.AllAdvice || gravity == kv.GravityAdvice:
		return s, nil
	case known:
		return "", fmt.Errorf("%s has the gravity %s, and only advice can be switched off", s, gravity)
	}
	return "", fmt.Errorf("want %s, or some of %s", finding.AllAdvice, strings.Join(finding.Advice(), ", "))
}, same}
