package cli

import "testing"

func TestHelpStaysTextInAManPage(t *testing.T) {
	t.Parallel()
	got := roffText(".so file\n'a' …\n\n  printf \"\\n\" ~/*\n  -x")
	want := `\&.so file
\(aqa\(aq \[u2026]
.PP
.nf
  printf \(dq\en\(dq \(ti/*
  \-x
.fi
`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
