package health

import (
	"cmp"
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/objstore"
)

// The prices of S3 Standard in dollars per million requests. Deletes are free.
const (
	writePrice = 5
	readPrice  = 0.4
)

const monthSeconds = 30 * 24 * 60 * 60

// RequestRates are bucket requests by price class.
type RequestRates struct {
	Put    float64 `json:"put"`
	List   float64 `json:"list"`
	Get    float64 `json:"get"`
	Delete float64 `json:"delete"`
}

func (r *RequestRates) of(op objstore.Op) *float64 {
	switch op {
	case objstore.OpList, objstore.OpListUploads:
		return &r.List
	case objstore.OpGet, objstore.OpHead:
		return &r.Get
	case objstore.OpDelete, objstore.OpAbort:
		return &r.Delete
	default:
		return &r.Put
	}
}

func (r *RequestRates) add(more RequestRates, factor float64) {
	// The conversions prevent a fused multiply-add, after which equal counts would not cancel out.
	r.Put += float64(more.Put * factor)
	r.List += float64(more.List * factor)
	r.Get += float64(more.Get * factor)
	r.Delete += float64(more.Delete * factor)
}

func (r *RequestRates) dollarsPerMonth() float64 {
	return ((r.Put+r.List)*writePrice + r.Get*readPrice) * monthSeconds / 1e6
}

// RequesterRole is the kind of a process that makes bucket requests.
type RequesterRole string

// The roles. Only writers and auditors report, because the others do not write to the catalog.
const (
	WriterRequests  RequesterRole = "writer"
	AuditorRequests RequesterRole = "auditor"
	ReaderRequests  RequesterRole = "reader"
	CacheRequests   RequesterRole = "cache"
)

// Requester identifies a process.
type Requester struct {
	Role RequesterRole `json:"role"`
	// Name is an auditor's ID, and otherwise an address.
	Name string `json:"name"`
	// Auditors is how many auditors were running, as seen by one in this process. It is 0 without one.
	Auditors int `json:"auditors,omitempty"`
}

// ProcessRequests are the recent bucket requests of one process.
type ProcessRequests struct {
	Requester
	Seconds   float64      `json:"measured_seconds"`
	PerSecond RequestRates `json:"per_second"`
	Dollars   float64      `json:"dollars_per_month"`
}

// Requests estimates the monthly bill for bucket requests. It is the response of GET /v1/requests.
type Requests struct {
	Processes []ProcessRequests `json:"processes"`
	PerSecond RequestRates      `json:"per_second"`
	Dollars   float64           `json:"dollars_per_month"`
	// Missing describes the processes that the estimate lacks.
	Missing []string `json:"missing"`
}

// ReadRequests sums what the writers and auditors have reported. own measures this process, and may be nil.
func ReadRequests(ctx context.Context, cat catalog.Catalog, own *RequestMeter) (*Requests, error) {
	var reports []requestReport
	if _, err := statetable.Load(ctx, cat, requestsKey, &reports); err != nil {
		return nil, err
	}
	now, err := cat.Now(ctx)
	if err != nil {
		return nil, err
	}
	writers, err := RunningWriters(ctx, cat)
	if err != nil {
		return nil, err
	}
	if own != nil {
		reports = withReport(reports, own.Measure(), now)
	}
	return sumRequests(recentReports(reports, now), writers), nil
}

// sumRequests takes the newest report first. It omits those of processes that have stopped, so that
// a replacement is not counted twice.
func sumRequests(reports []requestReport, writers []string) *Requests {
	r := &Requests{Processes: []ProcessRequests{}}
	var running, counted int // auditors
	for i := range reports {
		p := reports[i].ProcessRequests
		stoppedWriter := p.Role == WriterRequests && !slices.Contains(writers, p.Name)
		replacedAuditor := p.Role == AuditorRequests && running > 0 && counted >= running
		if stoppedWriter || replacedAuditor {
			continue
		}
		if p.Auditors > 0 {
			running, counted = cmp.Or(running, p.Auditors), counted+1
		}
		r.add(p)
	}
	slices.SortFunc(r.Processes, func(a, b ProcessRequests) int {
		return cmp.Or(cmp.Compare(b.Role, a.Role), cmp.Compare(a.Name, b.Name))
	})
	for _, address := range writers {
		reported := func(p ProcessRequests) bool { return p.Role == WriterRequests && p.Name == address }
		if address != "" && !slices.ContainsFunc(r.Processes, reported) {
			r.Missing = append(r.Missing, "the writer at "+address)
		}
	}
	if counted == 0 {
		r.Missing = append(r.Missing, "auditors")
	} else if counted < running {
		r.Missing = append(r.Missing, printable.Count(running-counted, "auditor"))
	}
	readers := "readers"
	if slices.ContainsFunc(r.Processes, func(p ProcessRequests) bool { return p.Role == ReaderRequests }) {
		readers = "other readers"
	}
	r.Missing = append(r.Missing, readers, "caches", "backups", "commands", "embedded programs")
	return r
}

// OwnRequests is the estimate of a process without a catalog.
func OwnRequests(own *RequestMeter) *Requests {
	r := &Requests{Missing: []string{"all other processes"}}
	r.add(own.Measure())
	return r
}

func (r *Requests) add(p ProcessRequests) {
	p.Dollars = p.PerSecond.dollarsPerMonth()
	r.Processes = append(r.Processes, p)
	r.PerSecond.add(p.PerSecond, 1)
	r.Dollars += p.Dollars
}
