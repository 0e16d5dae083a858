package witness

import (
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

type monitored struct {
	catalog.Catalog
	monitor *Monitor
}

func (c monitored) Monitor() catalog.Monitor { return c.monitor }

// sharedMonitor returns the monitor that Share attached to cat or to a catalog that it wraps, or nil.
func sharedMonitor(cat catalog.Catalog) *Monitor {
	m, _ := cat.Monitor().(*Monitor)
	return m
}

// Share returns cat with the monitor attached for MonitorOf, so that the parts of one process
// do not repeat each other's bucket requests.
func (m *Monitor) Share(cat catalog.Catalog) catalog.Catalog { return monitored{cat, m} }

// MonitorOf returns the monitor that Share attached to cat, or else a new one.
func MonitorOf(cat catalog.Catalog, classes objstore.Classes) *Monitor {
	if m := sharedMonitor(cat); m != nil {
		return m
	}
	return NewMonitor(cat, classes)
}

// Report passes the result of a successful CheckChain to the monitor attached to cat, if any,
// which then need not repeat it.
func Report(cat catalog.Catalog, t Tail) {
	m := sharedMonitor(cat)
	if m == nil || t.Unregistered > 0 {
		return
	}
	m.reporting.Lock()
	defer m.reporting.Unlock()
	if m.reported == nil {
		m.reported = map[segment.Chain]segment.Head{}
	}
	m.reported[t.Row.Chain] = cursors(&t.Row)
}

func (m *Monitor) takeReports() (reported map[segment.Chain]segment.Head) {
	m.reporting.Lock()
	defer m.reporting.Unlock()
	reported, m.reported = m.reported, nil
	return reported
}
