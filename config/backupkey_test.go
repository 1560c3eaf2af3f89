package config_test

import (
	"strings"
	"testing"

	"github.com/settkv/sett/config"
)

func TestEncryptedStoreNeedsAChoiceForItsBackups(t *testing.T) {
	const key, target = "SETT_BADGER_ENCRYPTION_KEY_FILE=key ", "SETT_BACKUP_TARGET=backups "
	for environ, accepted := range map[string]bool{
		key + target: false, key + target + "SETT_BACKUP_KEY_FILE=": false,
		key + target + "SETT_BACKUP_KEY_FILE=public": true, key + target + "SETT_BACKUP_KEY_FILE=none": true,
		key: true, target: true,
	} {
		l, err := config.Load(config.Sources{Environ: strings.Fields(environ)})
		if err == nil {
			_, err = config.Complete(l.Config) // as node.Open does
		}
		if accepted != (err == nil) || err != nil && !strings.Contains(err.Error(), "backup-key-file") {
			t.Errorf("%s: %v", environ, err)
		}
	}
}

func TestProgramMustAskForPlainBackups(t *testing.T) {
	for _, c := range []config.Config{{}, mustLoad(t, input{}).Config} {
		c.Badger.EncryptionKeyFile, c.BackupTarget = "key", "backups"
		if _, err := config.Complete(c); err == nil || !strings.Contains(err.Error(), "backup-key-file") {
			t.Errorf("got %v", err)
		}
		c.PlainBackups = true
		mustComplete(t, c)
	}
}
