package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

// filterFlags select rows by their content.
type filterFlags struct {
	contains, severity string

	filter *rowformat.Filter // nil without the flags
	passed segment.Token     // the last row that a read in this process has omitted
}

func (f *filterFlags) registerFilter(flags *pflag.FlagSet) {
	flags.StringVar(&f.contains, "contains", "", "only rows with this `TEXT` in any case, in the payload, key, headers or transaction ID")
	flags.StringVar(&f.severity, "severity", "", "only OTLP log records at this `LEVEL` or above: trace, debug, info, warn, error, fatal, or 1 to 24")
}

// checkFilter refuses an empty value, which is more likely an unset variable than a request for all rows.
func (f *filterFlags) checkFilter(flags *pflag.FlagSet) (err error) {
	if flags.Changed("severity") && f.severity == "" {
		return usage("--severity is empty; name a level such as warn, or remove the flag")
	}
	f.filter, err = rowformat.NewFilter(f.contains, f.severity)
	emptyText := flags.Changed("contains") && f.contains == ""
	if emptyText || errors.Is(err, rowformat.ErrFilterText) {
		return usage("--contains: %w", rowformat.ErrFilterText)
	}
	if err != nil {
		return usage("--severity: %w", err)
	}
	return nil
}

// brokerFilter returns the filter for a read in this process, or nil.
func (f *filterFlags) brokerFilter() *broker.Filter {
	if f.filter == nil {
		return nil
	}
	return &broker.Filter{NewMatch: f.filter.NewMatch, Passed: func(last segment.Token) { f.passed = last }}
}

// warnNoSeverity prints its warning once per command.
func (a *app) warnNoSeverity() {
	if !a.warnedNoSeverity.Swap(true) {
		fmt.Fprintln(a.err, "strandline: warning: --severity omitted rows that have no severity or are not OTLP log records; use --contains to search those")
	}
}
