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

// Share returns cat with the monitor attached for MonitorOf, so that the parts of one process
// do not repeat each other's bucket requests. Wrapping the result hides the monitor again.
func (m *Monitor) Share(cat catalog.Catalog) catalog.Catalog { return monitored{cat, m} }

// MonitorOf returns the monitor that Share attached to cat, or else a new one.
func MonitorOf(cat catalog.Catalog, classes objstore.Classes) *Monitor {
	if shared, ok := cat.(monitored); ok {
		return shared.monitor
	}
	return NewMonitor(cat, classes)
}

// Report passes the result of a successful CheckChain to the monitor attached to cat, if any,
// which then need not repeat it.
func Report(cat catalog.Catalog, t Tail) {
	shared, ok := cat.(monitored)
	if !ok || t.Unregistered > 0 {
		return
	}
	m := shared.monitor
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
