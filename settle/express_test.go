package settle

import (
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func TestExpressSlotsHaveTheirOwnAgeLimit(t *testing.T) {
	for _, c := range []struct {
		class segment.Class
		cfg   Config
		due   time.Duration
	}{
		{segment.ClassStandard, Config{}, DefaultSettleAge},
		{segment.ClassExpress, Config{SettleAge: 24 * time.Hour}, DefaultExpressMaxAge},
		{segment.ClassExpress, Config{ExpressMaxAge: time.Minute}, time.Minute},
		{segment.ClassExpress, Config{SettleAge: time.Second}, time.Second},
	} {
		sealed := time.Unix(1000, 0)
		slot := catalog.StandingSlot{SlotRow: catalog.SlotRow{ID: 1, Sealed: sealed}, Marker: catalog.Marker{Class: c.class}}
		for age, want := range map[time.Duration]string{c.due - 1: IdleYoung, c.due: ""} {
			w := catalog.Window{Now: sealed.Add(age), Slots: []catalog.StandingSlot{slot}}
			if _, idle := plan(&w, c.cfg.withDefaults(), catalog.Holder{}); idle != want {
				t.Errorf("%s slot aged %v: %q, want %q", c.class, age, idle, want)
			}
		}
	}
}
