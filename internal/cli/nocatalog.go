package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/bucketindex"
)

// withoutCatalogHelp is part of the help of the commands that have a readSource.
const withoutCatalogHelp = "--no-catalog needs only read access to the bucket, and --backup only to a backup. Both first index the objects " +
	"into a temporary catalog in TMPDIR. The result is complete as of a moment that is printed on standard error, or the command fails."

// readSource has the flags for a read without the catalog.
type readSource struct {
	noCatalog bool
	backup    string
	at        string
	// only has the streams that the command will read.
	only backup.Filter
	// includeUnsearched is as in bucketindex.Options. A command that prints no rows sets it.
	includeUnsearched bool
}

func (s *readSource) register(f *pflag.FlagSet) {
	s.registerWithoutRows(f)
	f.BoolVar(&s.includeUnsearched, "include-unsearched", false, "with --backup, also read rows that were already deleted when a later erasure ran")
}

// registerWithoutRows is register for a command that prints no rows.
func (s *readSource) registerWithoutRows(f *pflag.FlagSet) {
	s.includeUnsearched = true
	f.BoolVar(&s.noCatalog, "no-catalog", false, "read only the bucket, as of the moment at which the command starts")
	f.StringVar(&s.backup, "backup", "", "read the backup at this URL instead of the deployment")
	f.StringVar(&s.at, "at", "", "with --backup, use the newest snapshot that had finished by this time, such as 2026-05-01T12:00:00Z or 2h (default: the newest)")
}

func (s *readSource) indexed() bool { return s.noCatalog || s.backup != "" }

func (s *readSource) selectPrefix(prefix string) {
	if prefix != "" {
		s.only.Prefixes = []string{prefix}
	}
}

// sourceConflicts are the flags that exclude each other.
var sourceConflicts = []struct {
	sources, others []string
	advice          string
}{
	{[]string{"backup"}, []string{"store", "dir"}, "name either a backup or a deployment"},
	{[]string{"backup", "no-catalog"}, []string{"server", "owner"}, "such a read asks no server, so omit one of them"},
	{[]string{"backup", "no-catalog"}, []string{"catalog", "catalog-schema"}, "such a read uses no database, so omit one of them"},
	{[]string{"backup", "no-catalog"}, []string{"follow"}, "such a read ends at a fixed moment; to follow, use --catalog or --server"},
	{[]string{"backup", "no-catalog"}, []string{"object-cache-instances", "settled", "sample", "no-footers"}, "the latter needs the catalog"},
}

// chooseReadSource reports whether a command reads without the catalog. Of two conflicting flags, a typed one
// overrides a setting. If both are settings, the source applies, because the other may be meant for other commands.
func (a *app) chooseReadSource(cmd *cobra.Command) (indexed bool, _ error) {
	if cmd.Flag("no-catalog") == nil {
		return false, nil
	}
	isSet := func(name string) bool {
		return cmd.Flag(name) != nil && cmd.Flag(name).Value.String() != cmd.Flag(name).DefValue
	}
	typed := func(name string) bool { return isSet(name) && a.typed(cmd, name) }
	if a.typed(cmd, "backup") && !isSet("backup") {
		return false, usage("--backup is empty; pass the URL that backup run has as --to")
	}
	if typed("no-catalog") && !typed("backup") {
		resetFlags(cmd, "backup")
	}
	for _, c := range sourceConflicts {
		other := slices.IndexFunc(c.others, typed)
		if other < 0 {
			continue
		}
		if source := slices.IndexFunc(c.sources, typed); source >= 0 {
			return false, usage("--%s and --%s cannot be used together: %s", c.sources[source], c.others[other], c.advice)
		}
		resetFlags(cmd, c.sources...)
	}
	if typed("at") && !isSet("backup") {
		return false, usage("--at selects a snapshot and needs --backup URL; to select rows by time, use --since and --until")
	}
	indexed = isSet("no-catalog") || isSet("backup")
	if !indexed {
		return false, nil
	}
	for _, name := range []string{"follow", "owner"} { // ignoring these would omit wanted rows
		if isSet(name) {
			return false, usage("--%s from %s cannot be used with --no-catalog or --backup, which end at a fixed moment; pass --%[1]s=false", name, a.inheritedFrom(cmd, name))
		}
	}
	resetFlags(cmd, "server", "catalog", "catalog-schema")
	return true, nil
}

// resetFlags undoes the settings of some flags that are not lists.
func resetFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		if f := cmd.Flag(name); f != nil {
			_ = f.Value.Set(f.DefValue) // a default is valid
		}
	}
}

// refuseReadSource explains --no-catalog or --backup on a command that uses cursors. It returns nil for other errors.
func refuseReadSource(cmd *cobra.Command, flagErr error) error {
	unknown, ok := errors.AsType[*pflag.NotExistError](flagErr)
	if !ok || !slices.Contains([]string{"no-catalog", "backup"}, unknown.GetSpecifiedName()) {
		return nil
	}
	if group, _, _ := strings.Cut(pathOf(cmd), " "); !slices.Contains([]string{"consume", "cursors", "consumers"}, group) {
		return nil
	}
	return usage("--%s cannot be used with %s, because cursors are stored in the catalog; to resume a read without it, use cat --after TOKEN",
		unknown.GetSpecifiedName(), pathOf(cmd))
}

// explainOutdated tells the user how to continue after the last row that was printed.
func (r *readFlags) explainOutdated(err error, stream string, last *coldload.Row) error {
	switch {
	case !errors.Is(err, bucketindex.ErrOutdated):
		return err
	case last.Seq == 0:
		return fmt.Errorf("%w; no row was printed, so run the command again", err)
	case r.byPrefix:
		return fmt.Errorf("%w; the output ends at %s of %q; run the command again, or use strandline export, which resumes", err, tokenOf(last), stream)
	}
	return fmt.Errorf("%w; to continue, run the command again with --after %s", err, tokenOf(last))
}

// noCatalogAdvice returns a line to add to a command's error, or "".
func (a *app) noCatalogAdvice(cmd *cobra.Command, err error) string {
	canDoWithout := cmd != nil && cmd.Flag("no-catalog") != nil
	switch {
	case canDoWithout && errors.Is(err, node.ErrNoCatalog):
		return "\nTo read the bucket without its catalog, use --no-catalog."
	case a.asOf != "" && strings.Contains(err.Error(), "there is no epoch"):
		return "\nThe position may be newer than this read, which shows the deployment as of " + a.asOf + "."
	}
	return ""
}
