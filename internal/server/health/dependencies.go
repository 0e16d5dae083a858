package health

import (
	"context"
	"log/slog"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

// Dependencies is what one process has recently seen of the catalog and the bucket.
type Dependencies struct {
	// Address is empty for a command and for an embedded writer.
	Address string `json:"address,omitempty"`
	// CatalogSeconds is per round trip, and BucketSeconds per request. Zero means unknown.
	CatalogSeconds float64 `json:"catalog_seconds,omitempty"`
	BucketSeconds  float64 `json:"bucket_seconds,omitempty"`
	// CatalogLacks is why the database has refused or held back requests.
	CatalogLacks latency.Shortage `json:"catalog_lacks,omitempty"`
}

// DependenciesOf makes no request.
func DependenciesOf(n *node.Node) Dependencies {
	d := dependenciesAt("", n.Latency())
	d.CatalogLacks = n.Database().Shortage()
	return d
}

func dependenciesAt(address string, r latency.Report) Dependencies {
	return Dependencies{Address: address, CatalogSeconds: r.Catalog.Seconds(), BucketSeconds: r.Bucket.Seconds()}
}

// Process names the process in a message.
func (d Dependencies) Process() string {
	if d.Address == "" {
		return "this process"
	}
	return d.Address
}

// LatencyText formats a latency of Dependencies.
func LatencyText(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	switch {
	case d <= 0:
		return "-"
	case d < time.Millisecond:
		return "<1ms"
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	}
	return d.Round(100 * time.Millisecond).String()
}

// ProbeBucket measures the bucket for a process that may be idle. It makes one request, and a second
// if that was slow. A request that outlasts ctx counts with the time that it had.
func ProbeBucket(ctx context.Context, n *node.Node) time.Duration {
	set := n.Classes[string(segment.ClassStandard)]
	if len(set) == 0 {
		return 0
	}
	request := func() time.Duration {
		began := time.Now()
		_, _, _, _ = check.Stamp(ctx, set.First()) // a refusal shows in the writers' own errors
		return time.Since(began)
	}
	first := request()
	if first < latency.SlowBucket {
		return first
	}
	second := request()
	if ctx.Err() != nil {
		return first
	}
	return min(first, second)
}

// remindEvery spaces the warnings about a dependency that stays slow.
const remindEvery = 10 * time.Minute

// slownessLog has the time of the last warning about each dependency that is slow.
type slownessLog map[string]time.Time

func (warned slownessLog) update(log *slog.Logger, d Dependencies) {
	for _, dep := range []dependency{theDatabase, theBucket} {
		last, wasSlow := warned[dep.name]
		slow, took := dep.slowFor(d), LatencyText(dep.seconds(d))
		if slow && time.Since(last) >= remindEvery {
			warned[dep.name] = time.Now()
			log.Warn("a dependency is slow; run strandline status to see whether it is slow for all writers", "dependency", dep.name, "latency", took)
		}
		if wasSlow && !slow {
			delete(warned, dep.name)
			log.Info("a dependency has had no slow responses recently", "dependency", dep.name, "latency", took)
		}
	}
}
