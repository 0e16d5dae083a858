package coldload

import (
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/segment"
)

// TestFootersOfOneAge: of footers that expire at once the same one makes room, whatever
// order a map has.
func TestFootersOfOneAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 50 {
			c := newFooterCache(3)
			for _, key := range []string{"c", "a", "d", "b"} {
				c.put(key, &segment.Footer{}, c.maxWeight)
			}
			if ok := c.get("a") != nil; ok || len(c.byKey) != 3 {
				t.Fatalf("%d footers are held, a among them: %t", len(c.byKey), ok)
			}
		}
	})
}
