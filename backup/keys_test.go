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
	const noKey = "not one whole age key"
	for line, want := range map[string]string{
		public[:55]:               noKey,
		private[:70]:              noKey,
		private:                   "mixes",
		public + " " + private:    noKey,
		"Public key: " + public:   noKey,
		"ssh-ed25519 AAAA":        "SSH key",
		"AGE-PLUGIN-YUBIKEY-1ABC": "plugin",
		"age-encryption.org/v1":   "encrypted",
		private[16:]:              noKey,
	} {
		_, err := ParseKeys([]byte("# keys\r\n" + public + " # the first\n\n" + line))
		if err == nil || !strings.HasPrefix(err.Error(), "line 4 ") || !strings.Contains(err.Error(), want) ||
			strings.Contains(strings.ToUpper(err.Error()), private[20:30]) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}
