package export

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/export/exportsource"
	"github.com/strandline/strandline/internal/node"
)

const bindingName = stateDir + "export"

// errNoStream keeps a prefix that may be misspelled from claiming the destination.
var errNoStream = errors.New("no stream has the prefix")

// anyPartFile matches the data files and checkpoints of every export.
var anyPartFile = regexp.MustCompile(`^(` + stateDir + `)?` + folderPattern + partPrefix + `\d+-of-\d+(-\d+\.(parquet|ndjson)|\.checkpoint|\.started)$`)

// binding is what all parts and runs of a destination must agree on. It never changes.
type binding struct {
	ID          string       `json:"id"`
	Deployment  string       `json:"deployment"`
	Prefix      string       `json:"prefix,omitempty"`
	Topic       string       `json:"topic,omitempty"`
	Format      Format       `json:"format"`
	Since       time.Time    `json:"since,omitzero"`
	SinceText   string       `json:"since_text,omitempty"`
	Parts       int          `json:"parts"`
	Table       Table        `json:"table,omitzero"`
	PartitionBy Partitioning `json:"partition_by,omitempty"`
	// LimitedTo is Options.LimitedTo. The cursor passes the rows of all other streams.
	LimitedTo []string `json:"limited_to,omitempty"`
	// Start is the cursor of a part that has saved none, so that it too reports the rows that expired since.
	Start json.RawMessage `json:"start,omitempty"`
}

func (b binding) valid() bool {
	return b.ID != "" && b.Format.valid() && b.PartitionBy.valid() && b.Parts >= 1
}

func (b binding) query(o Options) exportsource.Query {
	return exportsource.Query{Prefix: b.Prefix, Topic: b.Topic, LimitedTo: b.LimitedTo, Since: b.Since, Until: o.Until, Part: o.Part, Parts: b.Parts}
}

// bind returns the destination's binding, which the first process creates.
func bind(ctx context.Context, from Source, to Destination, o Options) (binding, error) {
	wanted := binding{
		ID: rand.Text(), Deployment: o.Deployment.String(), Prefix: o.Prefix, Topic: o.Topic,
		Format: o.Format, Since: o.Since.UTC(), SinceText: o.SinceText, Parts: o.Parts,
		Table: o.Table(), PartitionBy: o.PartitionBy, LimitedTo: o.LimitedTo,
	}
	stored, _, err := readOrCreate(ctx, to, bindingName, anyPartFile.MatchString, func() (binding, error) {
		if !o.Until.IsZero() && o.Until.Before(o.Since) {
			return wanted, node.Usagef("--until is before --since; swap them")
		}
		if len(o.Columns) > MaxColumns { // an export that has begun cannot change its columns
			return wanted, node.Usagef("--column is given %d times, and the limit is %d; query the other fields in the column payload, or export them to a second destination", len(o.Columns), MaxColumns)
		}
		// This also keeps a misspelled topic from claiming the destination.
		start, err := from.Start(ctx, wanted.query(o))
		if err != nil {
			return wanted, err
		}
		if start.Empty && o.Prefix != "" {
			return wanted, errNoStream
		}
		wanted.Start = start.Cursor
		return wanted, nil
	})
	if err != nil {
		return stored, err
	}
	if difference := stored.differenceFrom(wanted); difference != "" {
		return stored, fmt.Errorf("%w: it holds an export %s; use the same, or pass a new folder as --to", ErrWrongDestination, difference)
	}
	return stored, nil
}

// differenceFrom describes the first setting of b that another run does not share.
func (b binding) differenceFrom(other binding) string {
	sameSelection := b.Topic == other.Topic && b.Prefix == other.Prefix
	sameLimits := slices.Equal(b.LimitedTo, other.LimitedTo)
	// A relative time keeps the meaning that it had in the first run.
	sameSinceText := b.SinceText != "" && b.SinceText == other.SinceText
	sameSince := sameSinceText || b.Since.Equal(other.Since)
	switch {
	case b.Deployment != other.Deployment:
		return "of the deployment " + b.Deployment + ", not " + other.Deployment
	case !sameSelection && b.Topic != "":
		return fmt.Sprintf("with --topic %q", b.Topic)
	case !sameSelection:
		return fmt.Sprintf("with --prefix %q", b.Prefix)
	case b.Format != other.Format:
		return "with --format " + string(b.Format)
	case b.Table != other.Table || b.PartitionBy != other.PartitionBy:
		return b.describeLayout()
	case !sameLimits && len(b.LimitedTo) == 0:
		return "with access to all selected streams, but this token is limited to " + printable.List(other.LimitedTo)
	case !sameLimits:
		return "with --server and a token that is limited to " + printable.List(b.LimitedTo)
	case b.Parts != other.Parts && b.Parts == 1:
		return "without --part"
	case b.Parts != other.Parts:
		return fmt.Sprintf("with --part I/%d", b.Parts)
	case !sameSince && b.Since.IsZero():
		return "without --since"
	case !sameSince:
		return "with --since " + b.Since.Format(time.RFC3339Nano)
	}
	return ""
}

// describeLayout names both the columns and the partitioning, so that one correction is enough.
func (b binding) describeLayout() string {
	if b.PartitionBy == "" {
		return b.Table.String() + ", and without --partition-by"
	}
	return b.Table.String() + ", and with --partition-by " + string(b.PartitionBy)
}
