package objstore

import (
	"context"
	"errors"
	"io"
	"time"
)

// Latency is how long the bucket has recently taken to respond to a request, or zero if there was
// none. It excludes backoff and the transfer of bodies, and makes no request.
func (s *Store) Latency() time.Duration { return s.latency.Recent() }

// Delay is Latency for extending time limits. It counts only responses, and may be zero if they are fast.
func (s *Store) Delay() time.Duration { return s.latency.Delay() }

// responded reports whether the bucket processed a request.
func responded(err error) bool {
	return err == nil || known(err) && !errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrAmbiguous)
}

// timedGet measures the wait for the response's headers.
func (s *Store) timedGet(ctx context.Context, key string, r Range, ifMatch string) (io.ReadCloser, Info, error) {
	call := s.latency.Reads.Begin(0)
	body, info, err := s.driver.Get(ctx, key, r, ifMatch)
	call.End(responded(err))
	return body, info, err
}
