package client

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRetriesStayFrequentDuringAFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &hosts{}
		n.set("a", notOwner("http://b"))
		time.AfterFunc(failoverTime, func() { n.set("a", ok()) })
		asked, err := appendOne(t, n, n.client(t, Config{}), "s")
		if rounds := len(asked) / 2; err != nil || rounds < int(failoverTime/failoverWait) {
			t.Errorf("%d rounds: %v", rounds, err)
		}
	})
}
