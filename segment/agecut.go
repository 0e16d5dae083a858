package segment

import (
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

// A read of recent rows downloads every chunk whose newest row is recent. So a chunk with rows of very
// different ages is cut where their age class changes, which also isolates a row from the future.
// The classes grow geometrically, so that even a year of rows takes few cuts.
const (
	firstAgeClass  = time.Hour
	ageClassGrowth = 3
	// MinAgeCutBytes is the raw size below which a chunk stays whole, because cuts cost a footer and compression.
	MinAgeCutBytes = 256 << 10
	// minOlderBytes of raw rows are worth a cut that lets a read skip them.
	minOlderBytes = 16 << 10
	// Rows in no order of time would be cut everywhere. They get at most baseAgeCuts, and one for
	// every bytesPerAgeCut, and none if their class changes more than maxAgeRuns times.
	baseAgeCuts    = 24
	bytesPerAgeCut = 1 << 20
	maxAgeRuns     = 1 << 16
)

// AgeClass is 0 for a time in the last hour or the future, 1 for the three hours before now, 2 for nine, and so on.
func AgeClass(t, now int64) (class int) {
	if t >= now {
		return 0
	}
	for hours := (uint64(now) - uint64(t) - 1) / uint64(firstAgeClass); hours > 0; hours /= ageClassGrowth {
		class++
	}
	return class
}

// ageRun is consecutive rows of one age class.
type ageRun struct {
	class int
	bytes int
	first Seq
	// The number and the offset of the frame with its first row.
	frame, offset int
}

// CutByAge divides the verified frames that t describes by the age of their rows. It returns nil if they
// should stay together. A frame is divided too, unless its producer compressed it.
func CutByAge(raw []byte, t Tally, now int64) (parts [][]byte, _ error) {
	cuts := ageCuts(raw, t, now, true)
	for i, from := range cuts {
		frames, last := raw[from.offset:], t.Last
		if i+1 < len(cuts) {
			next := cuts[i+1]
			frames, last = raw[from.offset:next.offset+int(FrameLen(raw[next.offset:]))], next.first-1
		}
		part, _, err := CutRows(frames, from.first, last)
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	return parts, nil
}

// ageCuts returns the first run of each part, or nil for only one part.
func ageCuts(raw []byte, t Tally, now int64, dividesFrames bool) []ageRun {
	if len(raw) < MinAgeCutBytes || AgeClass(t.MinTime, now) == AgeClass(t.MaxTime, now) {
		return nil
	}
	runs := ageRuns(raw, now, dividesFrames)
	for least := minOlderBytes; ; least *= 2 {
		switch cuts := chooseAgeCuts(runs, least); {
		case len(cuts) < 2:
			return nil
		case len(cuts) <= baseAgeCuts+len(raw)/bytesPerAgeCut:
			return cuts
		}
	}
}

// ageRuns returns nil if there are too many, or if a frame has no plain rows. A frame that
// stays whole has the class of its newest row.
func ageRuns(raw []byte, now int64, dividesFrames bool) (runs []ageRun) {
	var row Row
	for frame, offset := 0, 0; offset < len(raw); frame++ {
		end := offset + int(FrameLen(raw[offset:]))
		f := Frame{Payload: raw[offset+FrameHeaderBytes : end]}
		origin, err := f.Origin()
		if err != nil || origin.Gap || origin.Sparse || origin.Data != nil {
			return nil
		}
		byRow := dividesFrames && origin.Codec == records.Uncompressed
		run := ageRun{frame: frame, offset: offset}
		for rows := f.Rows(); rows.Next(&row); {
			if class := AgeClass(row.Time, now); run.bytes == 0 {
				run.class, run.first = class, row.Seq
			} else {
				run.class = min(run.class, class)
			}
			run.bytes += minRowBytes + len(row.Txn) + len(row.Payload)
			if byRow {
				runs, run.bytes = appendAgeRun(runs, run), 0
			}
			if len(runs) > maxAgeRuns {
				return nil
			}
		}
		if !byRow {
			runs = appendAgeRun(runs, run)
		}
		offset = end
	}
	return runs
}

func appendAgeRun(runs []ageRun, run ageRun) []ageRun {
	if n := len(runs); n > 0 && runs[n-1].class == run.class {
		runs[n-1].bytes += run.bytes
		return runs
	}
	return append(runs, run)
}

// chooseAgeCuts cuts only where the older side has at least so many bytes.
func chooseAgeCuts(runs []ageRun, least int) (parts []ageRun) {
	for i, run := range runs {
		if i == 0 {
			parts = append(parts, run)
			continue
		}
		part := &parts[len(parts)-1]
		newerAfterEnough := run.class < part.class && part.bytes >= least
		startsOlder := run.class > part.class && runs[i-1].class <= part.class
		if newerAfterEnough || startsOlder && staysOlder(runs[i:], part.class, least) {
			parts = append(parts, run)
			continue
		}
		part.class, part.bytes = min(part.class, run.class), part.bytes+run.bytes
	}
	return parts
}

// staysOlder reports whether the first runs have so many bytes that are all older than a class.
func staysOlder(runs []ageRun, class, bytes int) bool {
	for i := 0; i < len(runs) && runs[i].class > class && bytes > 0; i++ {
		bytes -= runs[i].bytes
	}
	return bytes <= 0
}
