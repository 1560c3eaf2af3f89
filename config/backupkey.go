package config

// checkBackupKey rejects scheduled backups that would give away the data of an encrypted store.
func (l *Loaded) checkBackupKey() error {
	if c := &l.Config; c.decryptsBackups() && !c.PlainBackups {
		return l.conflict("backup-target", "would get the data of an encrypted store in plain text: "+
			"set backup-key-file to a public key (see sett secret backup-key), or to none for plain backups")
	}
	return nil
}

// decryptsBackups reports whether the store is encrypted, and its scheduled backups are not.
func (c *Config) decryptsBackups() bool {
	return c.Badger.EncryptionKeyFile != "" && c.BackupTarget != "" && c.BackupKeyFile == ""
}
