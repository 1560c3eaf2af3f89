package backup

import (
	"strings"
	"testing"

	"filippo.io/age"
)

func TestKeyFileErrorNamesTheLine(t *testing.T) {
	id, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	private, public := id.String(), id.Recipient().String()
	for line, want := range map[string]string{
		public[:55]:               "truncated",
		private[:70]:              "truncated",
		private:                   "mixes",
		public + " " + private:    "other text",
		"Public key: " + public:   "other text",
		"ssh-ed25519 AAAA":        "SSH key",
		"AGE-PLUGIN-YUBIKEY-1ABC": "plugin",
		"age-encryption.org/v1":   "encrypted",
		private[16:]:              "no age key",
	} {
		_, err := ParseKeys([]byte("# keys\r\n" + public + " # the first\n\n" + line))
		if err == nil || !strings.HasPrefix(err.Error(), "line 4 ") || !strings.Contains(err.Error(), want) ||
			strings.Contains(strings.ToUpper(err.Error()), private[20:30]) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}
