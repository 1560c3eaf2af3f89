package main

import (
	"path/filepath"
	"slices"
	"testing"

	"filippo.io/age"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// closed enables authentication, and returns the administrator.
func (o operator) closed() operator {
	token := o.run("auth enable -o raw", exitDone, `sett_\S+`)[0]
	o.env = append(slices.Clone(o.env), "SETT_TOKEN="+token)
	return o
}

func TestRescueNeverTakesTheReplacement(t *testing.T) {
	long.Test(t)
	t.Parallel()
	lost := newSavingOperator(t, t.TempDir()).closed()
	lost.do("put pw secret")
	lost.run("restore DIR --with-setup", exitOther, "only the running cluster's own")
	o := newSavingOperator(t, lost.copyOfTarget(2))
	o.do("restore DIR --keys-only")
	o.await("snapshot list DIR", `to \d{10}`)
	o.run("restore DIR", exitOther, "choose one")
	o.run("snapshot verify DIR --revision 2", exitDone, "up to revision 2,")
	o.run("restore DIR --with-setup", exitDone, "restored the settings, 1 tokens")
}

func TestSecondSetupIsRejected(t *testing.T) {
	long.Test(t)
	t.Parallel()
	right := newSavingOperator(t, t.TempDir()).closed()
	right.do("put pw secret")
	o := newOperator(t, right.copyOfTarget(2))
	o.do(restoreOfLost + " --with-setup")
	o.run("restore DIR --with-setup"+lostAdmin, exitOther, "nothing was restored.*empty data directories")
	o.run("get k"+lostAdmin, exitDone, "second")
}

func TestRescueRejectsAnUnusedClusterAndNamesLeftQuotas(t *testing.T) {
	long.Test(t)
	t.Parallel()
	o := newOperator(t, newSavingOperator(t, t.TempDir()).dir)
	flag := o.run("restore DIR --with-setup", exitOther, `without keys and tokens.*(--from-cluster \S+)`)[1]
	o.do("quota set left/ --keys 1")
	o.run("restore DIR --with-setup "+flag, exitDone, "backup lacks them: left/")
}

func TestEncryptedTargetIsNotRescuedIntoPlainBackups(t *testing.T) {
	long.Test(t)
	t.Parallel()
	key, err := age.GenerateX25519Identity()
	check.Must(t, err)
	keys, dir := t.TempDir(), t.TempDir()
	writeBackupFile(t, keys, "public", []byte(key.Recipient().String()))
	writeBackupFile(t, keys, "private", []byte(key.String()))
	lost := newOperator(t, dir, "--backup-target", dir, "--backup-key-file", filepath.Join(keys, "public"))
	source := dir + " --key-file " + filepath.Join(keys, "private")
	lost.do("put k v")
	lost.await("snapshot verify "+source, "up to revision 2,")
	o := newSavingOperator(t, t.TempDir())
	o.run("restore --with-setup "+source, exitOther, "nothing was changed.*plain text")
	o.run("restore --force "+source, exitDone, "accepts this: .*plain text")
}

func TestStrictUndoNamesNoRevisionOfAKey(t *testing.T) {
	t.Parallel()
	o := newOperator(t, "")
	o.do("put k 1", "put k 2")
	o.run("undo 2 --strict --yes", exitPrecondition, "give --partial if you want that\n")
}
