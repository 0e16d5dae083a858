package latency

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestTimeoutsNameTheSlowDependency(t *testing.T) {
	wrapped := fmt.Errorf("wait for a peer: %w", context.DeadlineExceeded)
	for _, c := range []struct {
		err                         error
		report                      Report
		database, bucket, unchanged bool
	}{
		{err: wrapped, report: Report{SlowCatalog, SlowBucket - 1}, database: true},
		{err: wrapped, report: Report{SlowCatalog - 1, SlowBucket}, bucket: true},
		{err: wrapped, report: Report{SlowCatalog, SlowBucket}, database: true, bucket: true},
		{err: wrapped, unchanged: true},
		{err: context.DeadlineExceeded},
		{err: context.Canceled, report: Report{SlowCatalog, SlowBucket}, unchanged: true},
	} {
		measure := func() Report { return c.report }
		got := Explain(c.err, measure)
		text := got.Error()
		named := strings.Contains(text, "database is slow") == c.database && strings.Contains(text, "bucket is slow") == c.bucket
		if !named || !errors.Is(got, c.err) || (text == c.err.Error()) != c.unchanged {
			t.Errorf("%+v: %v", c, got)
		}
		if again := Explain(got, measure); again.Error() != text {
			t.Errorf("explained twice: %v", again)
		}
	}
}
