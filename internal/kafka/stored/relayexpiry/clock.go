package relayexpiry

import "time"

// storeClock is a lower bound on the store's time: the newest timestamp that it has given, plus the
// time that has passed since. The database's clock alone cannot give an object's age, because the
// auditor tolerates a skew as long as the object's whole life.
type storeClock struct {
	atLeast time.Time
	asOf    time.Time // by the process's clock
}

// observe records that the store had given a timestamp by the process's time now.
func (c *storeClock) observe(timestamp, now time.Time) {
	c.atLeast = c.atLeast.Add(now.Sub(c.asOf))
	if c.asOf.IsZero() || timestamp.After(c.atLeast) {
		c.atLeast = timestamp
	}
	c.asOf = now
}

// now returns the time that ages are measured against.
func (c *storeClock) now(catalogNow time.Time) time.Time {
	if c.atLeast.After(catalogNow) {
		return catalogNow // one timestamp in the future must not expire all other objects
	}
	return c.atLeast
}
