package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/rowformat"
)

// filterFlags select rows by their content.
type filterFlags struct {
	conditions rowformat.FilterOptions
	where      []string

	filter *rowformat.Filter // nil without the flags
}

func (f *filterFlags) registerFilter(flags *pflag.FlagSet) {
	flags.StringVar(&f.conditions.Contains, "contains", "", "only rows with this `TEXT` in any case, in the payload, key, headers or transaction ID")
	flags.StringVar(&f.conditions.Severity, "severity", "", "only OTLP log records at this `LEVEL` or above: trace, debug, info, warn, error, fatal, or 1 to 24")
	flags.StringArrayVar(&f.where, "where", nil, "only rows whose JSON or OTLP field has this value, written `PATH=VALUE`; repeat it for further values")
	flags.BoolVar(&f.conditions.All, "all", false, "a row must match every path of --where")
	flags.BoolVar(&f.conditions.Any, "any", false, "a row needs to match only one of several paths of --where")
}

// checkFilter refuses an empty value, which is more likely an unset variable than a request for all rows.
func (f *filterFlags) checkFilter(flags *pflag.FlagSet, typed func(flag string) bool) (err error) {
	o := &f.conditions
	if flags.Changed("severity") && o.Severity == "" {
		return usage("--severity is empty; name a level such as warn, or remove the flag")
	}
	if flags.Changed("contains") && o.Contains == "" {
		return usage("--contains: %w", rowformat.ErrFilterText)
	}
	if len(f.where) == 0 { // a variable or a file may set these for another command
		o.All, o.Any = o.All && typed("all"), o.Any && typed("any")
	}
	if o.Where, err = rowformat.ParseWhere(f.where); err != nil {
		return usage("--where %w", err)
	}
	f.filter, err = rowformat.NewFilter(*o)
	if errors.Is(err, rowformat.ErrCombine) {
		return usage("--where has different paths; add --all if a row must match each, or --any if one is enough")
	}
	if err != nil {
		return usage("--%w", err)
	}
	return nil
}

// brokerFilter returns the filter for a read in this process, or nil.
func (f *filterFlags) brokerFilter() *broker.Filter {
	if f.filter == nil {
		return nil
	}
	return &broker.Filter{NewMatch: f.filter.NewMatch}
}

// warnNoSeverity prints its warning once per command.
func (a *app) warnNoSeverity() {
	if !a.warnedNoSeverity.Swap(true) {
		fmt.Fprintln(a.err, "strandline: warning: --severity omitted rows that have no severity or are not OTLP log records; use --contains to search those")
	}
}

// warnUncertain prints its warning once per command.
func (a *app) warnUncertain() {
	if !a.warnedUncertain.Swap(true) {
		fmt.Fprintln(a.err, "strandline: warning: --where omitted rows that may match, because they are not JSON, "+
			"or have the value in another case or place; use --contains to search those")
	}
}
