package broker

import (
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/coldload"
)

func TestPrefixReadAdvisesNoPosition(t *testing.T) {
	for kind, advice := range map[error]string{coldload.ErrTrimmed: "repeat the read", coldload.ErrLost: "one by one"} {
		err := withPrefixAdvice(&coldload.ScanError{Kind: kind, At: 3, First: 8})
		if !errors.Is(err, kind) || !strings.Contains(err.Error(), advice) || strings.Contains(err.Error(), "scan from") {
			t.Errorf("got %v, want %v and the advice %q", err, kind, advice)
		}
	}
}
