package coldload

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"
)

func (c *cache[K, V]) size() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.byKey)
}

func TestCacheEvictsWhatExpiresFirst(t *testing.T) {
	c := &cache[string, bool]{maxWeight: 3}
	for _, key := range []string{"a", "b", "c", "c"} {
		c.put(key, true, 1)
	}
	c.renew("a")
	c.get("b")
	c.put("d", true, 1)
	for key, want := range map[string]bool{"a": true, "b": false, "c": true, "d": true} {
		if got := c.get(key); got != want {
			t.Errorf("%s is cached: %t, want %t", key, got, want)
		}
	}
	c.put("too heavy", true, 4)
	if c.size() != 0 || c.weight != 0 {
		t.Errorf("%d entries weigh %d, want none", c.size(), c.weight)
	}
}

func TestIdleCacheDropsExpiredEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cache[string, bool]{maxWeight: 10, minEntries: 2}
		for range 2 { // an empty cache has no timer, so the second round must start one
			c.put("read", true, 1)
			c.put("renewed", true, 1)
			time.Sleep(keepFor / 2)
			c.get("read")
			c.renew("renewed")
			for _, want := range []int{1, 0} {
				time.Sleep(keepFor / 2)
				synctest.Wait()
				if got := c.size(); got != want {
					t.Fatalf("%d entries, want %d", got, want)
				}
			}
		}
	})
}

func TestTimerDoesNotKeepAnUnusedCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		value := new([1024]byte)
		pointer := weak.Make(value)
		c := &cache[string, *[1024]byte]{maxWeight: 1}
		c.put("a", value, 1)
		runtime.GC()
		if pointer.Value() != nil {
			t.Error("the value of an unreachable cache is still in memory")
		}
		time.Sleep(2 * keepFor) // the timer finds no cache
	})
}
