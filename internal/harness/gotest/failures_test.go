package main

import (
	"strings"
	"testing"
)

func TestFailedTestsAreListedWithTheirMessages(t *testing.T) {
	t.Parallel()
	log := strings.Repeat("        a line of a log\n", 100)
	var out strings.Builder
	r := newReport(&out)
	for test, output := range map[string]string{
		"TestLogsInCleanup": "    a_test.go:1: wrong row\n    a_test.go:2: the server's log:\n" + log,
		"TestLongMessage":   "    a_test.go:3: events:\n" + log + "        lost row\n",
		"TestManyMessages":  strings.Repeat("    a_test.go:4: a step\n", 100) + "    a_test.go:5: late row\n",
		"TestPanics":        "panic: nil row\n" + log,
		"TestParent":        "",
	} {
		id := testID{"p", test}
		for line := range strings.Lines(output + "--- FAIL: " + test + "\n") {
			r.add(event{testID: id, Action: "output", Output: line})
		}
		r.add(event{testID: id, Action: "fail"})
	}
	if err := r.finish("stage"); err != nil {
		t.Fatal(err)
	}
	_, list, _ := strings.Cut(out.String(), "Failed tests:\n")
	for _, want := range []string{"wrong row", "lost row", "late row", "nil row", "TestParent"} {
		if !strings.Contains(list, want) {
			t.Errorf("the list lacks %q:\n%s", want, list)
		}
	}
	if n := strings.Count(list, "\n"); n > failureListLines {
		t.Errorf("the list has %d lines", n)
	}
}
