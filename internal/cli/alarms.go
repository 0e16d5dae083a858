package cli

import (
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/server/health"
)

func (a *diagnoseCommands) printAlarms(alarms []health.Alarm) {
	if len(alarms) == 0 {
		return
	}
	fmt.Fprintln(a.out, "\nlatest alarms:")
	for _, al := range alarms {
		fmt.Fprintf(a.out, "  %s %s %s: %s\n", al.Time.Format(time.RFC3339), al.Kind, printable.Name(al.Subject), printable.Name(al.Detail))
	}
}
