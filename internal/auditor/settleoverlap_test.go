package auditor

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestChainsOverlapOnlyWhenAdmitted(t *testing.T) {
	const chains = 5
	for admits, want := range map[bool]int64{false: 1, true: overlappingChains} {
		synctest.Test(t, func(t *testing.T) {
			var started, ended atomic.Int64
			resume := make(chan struct{})
			go func() {
				defer close(resume)
				synctest.Wait()
				if got := started.Load(); got != want {
					t.Errorf("%d chains run at once, want %d", got, want)
				}
			}()
			o := newOverlap()
			for range chains {
				o.start(func(admitNext func()) {
					started.Add(1)
					if admits {
						admitNext()
					}
					<-resume
					ended.Add(1)
				})
			}
			o.wait()
			if got := ended.Load(); got != chains {
				t.Errorf("%d of %d chains ended", got, chains)
			}
		})
	}
}
