//go:build unix

package rolling

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestCommandIsCheckedAndNotRun(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	check.Must(t, os.Mkdir("bin", 0o700), os.Mkdir("my ops", 0o700))
	const erases = "#!/bin/sh\ntouch \"$HOME/ran\"\n"
	for name, text := range map[string]string{
		"bin/ssh": erases, "bin/python3": erases, "bin/sudo": erases, "my ops/wipe": erases,
		"bin/docker": erases,
		"crlf":       "#!/bin/sh\r\ntrue\r\n",
		"broken":     "#!/bin/sh\nif true; then\n",
		"loop":       "#!/bin/sh\n./loop\n",
	} {
		check.Must(t, os.WriteFile(name, []byte(text), 0o700))
	}
	guide := `ssh root@"$1" 'systemctl stop sett && find /var/lib/sett -mindepth 1 -delete && systemctl start sett'`
	check.Must(t, os.WriteFile("replace", []byte(guide), 0o600), os.WriteFile("wipe-n1", nil, 0o600))
	environ := []string{"HOME=" + dir, "PATH=" + dir + "/bin:" + os.Getenv("PATH")}
	for line, want := range map[string]string{
		"sh replace":                             "",
		"sh -eu ~/replace":                       "",
		`"$HOME/my ops/wipe"`:                    "",
		"cd 'my ops' && ./wipe":                  "",
		"A=1 timeout 60 ssh host ./remote":       "",
		"sudo only-in-the-path-of-root":          "",
		"cp replace new && sh new":               "",
		"mkdir new && cd new && ./any":           "",
		"[ -f optional ] && sh optional":         "",
		"f() { ssh; }; f":                        "",
		`ssh "$(ssh)" ` + "`ssh`":                "",
		`ssh "${A:-"'"}"; ssh; ssh "'"`:          "",
		`bash -c "X=\$'it\\'s'; ssh; X=\$'\\''"`: "",
		"docker compose -f here.yml rm -f":       "",
		"./loop":                                 "",
		`sh "wipe-$1"`:                           "for n2: sh",

		"sh missing":                    "missing is not found",
		"PATH=/nowhere; sudo /bin/true": "sudo is not found",
		"python3 missing.py":            "missing.py is not found",
		"sh bin":                        "not executable",
		"no-such-program":               "not found",
		"A=1 $UNSET/wipe":               "not found",
		"./replace":                     "not executable",
		"./crlf":                        "/bin/sh\r",
		"./broken":                      "yntax error",
		"sh broken":                     "yntax error",
		"ssh 'a":                        "sh",
	} {
		err := Command{Line: line, Environ: environ}.Check(t.Context(), "", []Server{{ID: "n1"}, {ID: "n2"}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
		if _, ran := errors.AsType[*exec.ExitError](err); ran {
			t.Errorf("%s: the exit code of the check would pass for that of the command", line)
		}
		if os.Remove("ran") == nil {
			t.Errorf("%s: the check has run a program", line)
		}
	}
}
