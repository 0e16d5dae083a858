package wakeup

import (
	"errors"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallersShareOnlyACheckThatBeganAfterThem(t *testing.T) {
	for failure, want := range map[error]int{nil: 2, io.EOF: 4} {
		synctest.Test(t, func(t *testing.T) {
			fresh, checks := NewFresh[time.Time](), 0
			var callers sync.WaitGroup
			for range 4 {
				callers.Go(func() {
					arrived := time.Now()
					began, err := fresh.Do(t.Context(), func() (time.Time, error) {
						checks++
						defer time.Sleep(time.Second)
						return time.Now(), failure
					})
					if !errors.Is(err, failure) || began.Before(arrived) {
						t.Errorf("a caller that arrived at %v got a check from %v, and %v", arrived, began, err)
					}
				})
				time.Sleep(time.Millisecond)
			}
			callers.Wait()
			if checks != want {
				t.Errorf("with the error %v: got %d checks, want %d", failure, checks, want)
			}
		})
	}
}
