package latency

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// timeoutError is a timeout with the latencies that were measured when it was reported.
type timeoutError struct {
	cause  error
	report Report
}

func (e *timeoutError) Unwrap() error { return e.cause }

func (e *timeoutError) Error() string {
	var slow []string
	if e.report.CatalogSlow() {
		slow = append(slow, fmt.Sprintf("the catalog's database is slow or unreachable (%s)", describe(e.report.Catalog, "round trip")))
	}
	if e.report.BucketSlow() {
		slow = append(slow, fmt.Sprintf("the bucket is slow or unreachable (%s)", describe(e.report.Bucket, "request")))
	}
	if len(slow) == 0 {
		return e.cause.Error() + "; run strandline status to check the database, the bucket and the writers"
	}
	return e.cause.Error() + "; " + strings.Join(slow, ", and ") + "; run strandline status"
}

// MayBeUnanswered is the latency from which a measurement may be a wait without a response.
const MayBeUnanswered = 2500 * time.Millisecond

func describe(took time.Duration, unit string) string {
	if took >= MayBeUnanswered {
		return fmt.Sprintf("waited %v for a response", took.Round(time.Second))
	}
	return fmt.Sprintf("%v per %s", took.Round(time.Millisecond), unit)
}

// Explain adds the slow dependencies to the text of a timeout, and keeps its kinds. The drivers name
// themselves, but a request that waited for an upload, a lock or a shared query has only its context's error.
// Other errors are returned as they are, without a call of measure.
func Explain(err error, measure func() Report) error {
	if !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	if _, explained := errors.AsType[*timeoutError](err); explained {
		return err
	}
	r := measure()
	bare := err.Error() == context.DeadlineExceeded.Error()
	if bare || r.CatalogSlow() || r.BucketSlow() {
		return &timeoutError{cause: err, report: r}
	}
	return err
}
