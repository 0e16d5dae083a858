package main

import (
	"testing"
)

func TestAppendIfLast(t *testing.T) {
	w := startWriter(t, shared(t), t.TempDir())
	ifLast := func(args ...string) result {
		return cli(t, "a\nb\n", with([]string{"append", "s", "--server", w.url, "--if-last"}, args...)...)
	}
	ifLast("none").want(t, exitOK, "e1.t1.2")
	ifLast("none").want(t, exitFailed, "e1.t1.2", "condition-failed")
	for range 2 {
		ifLast("e1.t1.2", "--producer", "p", "--sequence", "1").want(t, exitOK, "e1.t1.4")
	}
	ifLast("").want(t, exitUsage, "if-last")
	ifLast("last").want(t, exitUsage, "if-last")
}
