package records

import (
	"math"
	"time"
)

// A Kafka timestamp is any int64 of milliseconds, but a row's nanoseconds only reach from 1677 to 2262.
// A timestamp outside that range is distant. Its row has a stand-in time, and the exact value ends the
// row's attributes, where earlier releases preserve it as a native transaction ID.

const (
	// MaxMillis is the last timestamp that fits a row's nanoseconds, in the year 2262.
	MaxMillis = math.MaxInt64 / int64(time.Millisecond)

	// FirstStandIn (2262-04-11T00:00:00Z) and StandInEnd bound the row times of distant future timestamps.
	// Those times keep the timestamps' order, so a search by time can skip chunks as usual.
	FirstStandIn int64 = 9_223_286_400e9
	StandInEnd         = FirstStandIn + 1<<(63-standInShift)
	// standInShift gives timestamps in microseconds a resolution of two seconds.
	standInShift = 21

	distantMarker = "\xffKT\x01"
	distantBytes  = len(distantMarker) + 8
)

// Millis rounds a row's time down.
func Millis(nanos int64) int64 { return nanos/1e6 + (nanos%1e6)>>63 }

// Timestamp returns the record's Kafka timestamp.
func (r *Record) Timestamp() int64 {
	if r.Distant != 0 {
		return r.Distant
	}
	return Millis(r.Time)
}

// SetTimestamp sets Time and Distant.
func (r *Record) SetTimestamp(millis int64) {
	r.Time, r.Distant = rowTime(millis), 0
	if isDistant(millis) {
		r.Distant = millis
	}
}

func isDistant(millis int64) bool { return millis > MaxMillis || millis < -MaxMillis }

func rowTime(millis int64) int64 {
	if millis > MaxMillis {
		return FirstStandIn + millis>>standInShift
	}
	return max(millis, -MaxMillis) * int64(time.Millisecond)
}

// MayBeStandIn reports whether a row's time can be that of a distant future timestamp.
func MayBeStandIn(nanos int64) bool { return FirstStandIn <= nanos && nanos < StandInEnd }

// LeastRowTime returns a lower bound on the row times of all records with at least this timestamp.
func LeastRowTime(millis int64) int64 {
	if millis > MaxMillis {
		return rowTime(millis)
	}
	return min(rowTime(millis), FirstStandIn)
}

// EstimateTimestamp returns the timestamp for a row's time. For a stand-in, it is the least possible one.
func EstimateTimestamp(nanos int64) int64 {
	if MayBeStandIn(nanos) {
		return (nanos - FirstStandIn) << standInShift
	}
	return Millis(nanos)
}

func appendDistant(attributes []byte, millis int64) []byte {
	if millis == 0 {
		return attributes
	}
	return le.AppendUint64(append(attributes, distantMarker...), uint64(millis))
}

// CutDistant removes a distant timestamp from the end of a row's attributes. It returns 0 if there is
// none. The value must match the row's time, because a native transaction ID can have any bytes.
func CutDistant(nanos int64, attributes []byte) (rest []byte, millis int64) {
	at := len(attributes) - distantBytes
	if at < 0 || string(attributes[at:at+len(distantMarker)]) != distantMarker {
		return attributes, 0
	}
	millis = int64(le.Uint64(attributes[at+len(distantMarker):]))
	if !isDistant(millis) || rowTime(millis) != nanos {
		return attributes, 0
	}
	return attributes[:at], millis
}
