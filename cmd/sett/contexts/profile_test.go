package contexts

import "testing"

func TestATokenKeepsAQuoteAtOneEnd(t *testing.T) {
	for _, token := range []string{`secret'`, `"secret`, `"secret'`, `'`} {
		if got := bareToken(token); got != token {
			t.Errorf("%s became %s", token, got)
		}
	}
}
