package acklevel

// Layout says which second place a deployment has for a row.
type Layout int

// The layouts.
const (
	// OneDirectory has the log, the catalog and the bucket on one disk.
	OneDirectory Layout = iota
	// SeparateBucket has a SQLite catalog, and a bucket outside the data directory.
	SeparateBucket
	// Database has a PostgreSQL catalog.
	Database
)

// Settings are what a catalog stores about acknowledgements.
type Settings struct {
	Mirror  bool
	Minimum Level
}

// decision is the result of the rule.
type decision struct {
	Settings
	// unmirrored is the default acknowledgement while mirroring is off.
	unmirrored Level
}

// decide returns what a deployment should have, given what it has and what its operator chose.
func decide(layout Layout, has Settings, chosen Choices) decision {
	d := decision{Settings: has, unmirrored: Shared}
	// Only an operator sets shared, and it leaves the mirror nothing to do.
	waitsForBucket := has.Minimum == Shared
	keepsMinimum := chosen.Minimum || chosen.LocalWriter || waitsForBucket

	if layout != Database {
		if !keepsMinimum {
			d.Minimum = Local // the catalog has moved from PostgreSQL
		}
		if layout == OneDirectory {
			d.unmirrored = Local // an upload would survive nothing more
		}
		return d
	}
	if chosen.NoMirror {
		d.unmirrored = Local
		return d
	}
	if !waitsForBucket {
		d.Mirror = true
	}
	if !keepsMinimum {
		d.Minimum = Mirrored
	}
	return d
}

// Ack returns the default acknowledgement while mirroring is off, for a process that has not called StartWriter.
func (l Layout) Ack() Level { return decide(l, Settings{}, Choices{}).unmirrored }

// PaysPerShard reports whether default appends wait for uploads, which each busy shard pays for separately.
func (l Layout) PaysPerShard() bool {
	d := decide(l, Settings{}, Choices{})
	return !d.Mirror && d.unmirrored == Shared
}
