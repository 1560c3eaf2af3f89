//go:build unix

package rolling

import (
	"os"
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
		"bin/docker": "#!/bin/sh\ncase $* in *gone.yml*config*) echo gone.yml >&2; exit 1;; *config*) exit;; esac\n" + erases,
		"crlf":       "#!/bin/sh\r\ntrue\r\n",
		"broken":     "#!/bin/sh\nif true; then\n",
		"calls":      "#!/usr/bin/env sh\nset -eu\n# it's a comment\nssh \"$1\" stop >log 2>&1\nno-such-program \"$1\"\n",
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
		"no-such-program || ssh":                 "",
		"[ -f optional ] && sh optional":         "",
		"f() { ssh; }; f":                        "",
		`ssh "$(ssh)" ` + "`ssh`":                "",
		`ssh "${A:-"'"}"; ssh; ssh "'"`:          "",
		`bash -c "X=\$'it\\'s'; ssh; X=\$'\\''"`: "",
		"docker compose -f here.yml rm -f":       "",
		"./loop":                                 "",
		`sh "wipe-$1"`:                           "for n2: open",

		"sh missing":                       "missing: no such file",
		"PATH=/nowhere; sudo /bin/true":    `"sudo" is not found`,
		"sudo sh missing":                  "missing: no such file",
		"python3 missing.py":               "missing.py: no such file",
		"sh bin":                           "is a directory",
		"no-such-program":                  "not found",
		"ssh a; A=1 no-such-program":       "not found",
		"env A=1 $UNSET/wipe":              "no such file",
		"cd missing && sh replace":         "missing",
		"sh -c 'ssh a && ./missing' sh":    "no such file",
		"./replace":                        "permission denied",
		"./crlf":                           "no such file",
		"./broken":                         "yntax error",
		"sh broken":                        "yntax error",
		"ssh 'a":                           "sh",
		"./calls":                          `"no-such-program" is not found`,
		"docker compose -f gone.yml up -d": "gone.yml",
	} {
		err := Command{Line: line, Environ: environ}.Check(t.Context(), "", []Server{{ID: "n1"}, {ID: "n2"}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
		if os.Remove("ran") == nil {
			t.Errorf("%s: the check has run a program", line)
		}
	}
}
