package bucketmove

import (
	"strings"
	"time"

	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/segment"
)

// Options configure a move. The zero value is usable.
type Options struct {
	// Concurrency is as in objcopy.Options.
	Concurrency int
	// Progress, if set, follows each pass that takes more than a few seconds.
	Progress func(objcopy.Progress)
	// Notify, if set, receives the steps of a live move and what the operator has to do.
	Notify func(message string)
}

func (o Options) copier() (*objcopy.Copier, *objcopy.Meter) {
	meter := objcopy.NewMeter(time.Now, o.Progress)
	return objcopy.New(objcopy.Options{Concurrency: o.Concurrency, ReadBack: true, Meter: meter}), meter
}

// Result describes a finished move.
type Result struct {
	Objects int64 `json:"objects"`
	Bytes   int64 `json:"bytes"`
	// Previous is the old bucket, which is no longer needed.
	Previous string `json:"previous"`
}

// StoresAfter returns the values of --store with target as the first standard bucket.
func StoresAfter(stores []string, target string) []string {
	const prefix = string(segment.ClassStandard) + "="
	after := []string{prefix + target}
	for _, store := range stores {
		if !strings.HasPrefix(store, prefix) {
			after = append(after, store)
		} else if _, replicas, found := strings.Cut(store, ","); found {
			after[0] += "," + replicas
		}
	}
	return after
}
