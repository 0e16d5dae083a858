package advice

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestBothWordings(t *testing.T) {
	t.Parallel()
	inner := Errorf("%s %q: %w", Dir, "a --store b", io.EOF)
	err := Errorf("open: %w", errors.Join(inner, errors.New("close failed")))
	if got, want := err.Error(), "open: --dir \"a --store b\": EOF\nclose failed"; got != want || !errors.Is(err, io.EOF) {
		t.Errorf("got %q, want %q and its cause", got, want)
	}
	if got, want := ForLibrary(err), "open: Options.Dir \"a --store b\": EOF\nclose failed"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := ForLibrary(fmt.Errorf("wrapped: %w", inner)); strings.Contains(got, "--dir") {
		t.Errorf("a wrapper restored the flag: %q", got)
	}
}
