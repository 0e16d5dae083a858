package rowformat

// Verdict says whether a row is one of those that Criteria select.
type Verdict uint8

// The verdicts are ordered, so that any of several is their maximum, and all of them their minimum.
const (
	NoMatch Verdict = iota
	// Uncertain means that the row may be the one that was meant. It must be neither deleted nor passed over in silence.
	Uncertain
	Matched
)

// Result is what a Matcher has found in one row.
type Result struct {
	Verdict Verdict
	// Reason explains Uncertain. It is a fixed text, which quotes neither the row nor a value.
	Reason string
	// Hits has each value that the row has once. It is empty for NoMatch, and valid until the next test.
	Hits []Hit
}

// Hit is a value that was found in a row.
type Hit struct {
	Value int // see Matcher.ValueAt
	Kind  HitKind
}

// HitKind says how a row has a value.
type HitKind uint8

const (
	// Exact means that the row is Matched, and has this value.
	Exact HitKind = iota
	// Near is any uncertain hit other than InName.
	Near
	// InName means that the value is the whole name of a field, as the header of a list is.
	InName
)

// finding is how one value occurs in a row. Of several occurrences, the greatest counts.
type finding uint8

const (
	notFound finding = iota
	// insideName is a part of a word in a field's name, as ann is in channel. It is no hit.
	insideName
	inUndecoded
	partOfName
	partOfValue
	otherSpelling
	otherPlace
	wholeName
	wholeValue
)

// The reasons for an uncertain row.
const (
	reasonPartial   = "the value is only a part of a longer address, number, word or name"
	reasonName      = "the value is in a field's name"
	reasonSpelling  = "the value is there in another case or spelling, or with other white space"
	reasonPlace     = "the field has the value one step away: in a longer text, an array, an object, JSON inside a string, another case of its name, or another part of an OTLP record"
	reasonBinary    = "the row has binary data that was not decoded"
	reasonEncoding  = "the row is not valid UTF-8"
	reasonSchema    = "the record has a schema ID, but was not decoded: "
	reasonNoDecoder = reasonSchema + "no schema registry is set"
	reasonNotJSON   = "the payload is not valid JSON"
	reasonTooDeep   = "the row is nested too deeply"
	reasonOTLPPath  = "the row is an OTLP log record; use a path such as attributes.user.id, resource.host.name or body.user"
	reasonOTLPBody  = "the body of the OTLP log record is neither a map nor valid JSON"
	reasonOTLPBatch = "the row has several OTLP log records, and the values may be in different ones"
)

func (f finding) reason() string {
	switch f {
	case inUndecoded:
		return reasonBinary
	case partOfName, wholeName:
		return reasonName
	case otherSpelling:
		return reasonSpelling
	case otherPlace:
		return reasonPlace
	default:
		return reasonPartial
	}
}

// findings collects the values of one row.
type findings struct {
	byValue []finding
	values  []int32 // those that are not notFound
	hits    []Hit
}

func (f *findings) reset() {
	for _, value := range f.values {
		f.byValue[value] = notFound
	}
	f.values = f.values[:0]
}

// hitsOf lists the values for a verdict other than NoMatch.
func (f *findings) hitsOf(verdict Verdict) []Hit {
	f.hits = f.hits[:0]
	for _, value := range f.values {
		hit := Hit{Value: int(value), Kind: Near}
		switch found := f.byValue[value]; {
		case found == insideName:
			continue
		case found == wholeName:
			hit.Kind = InName
		case found == wholeValue && verdict == Matched:
			hit.Kind = Exact
		}
		f.hits = append(f.hits, hit)
	}
	return f.hits
}

// condition is the state of one path, of all texts or of all keys for the current row.
type condition struct {
	findings *findings // of all conditions
	best     finding
	doubt    string // why a part of the row could not be searched
}

func (c *condition) reset() { c.best, c.doubt = notFound, "" }

func (c *condition) hasNotes() bool { return c.best != notFound || c.doubt != "" }

func (c *condition) note(value int32, found finding) {
	f := c.findings
	if f.byValue[value] == notFound {
		f.values = append(f.values, value)
	}
	f.byValue[value], c.best = max(f.byValue[value], found), max(c.best, found)
}

func (c *condition) verdict() (_ Verdict, reason string) {
	switch {
	case c.best == wholeValue:
		return Matched, ""
	case c.best > inUndecoded:
		return Uncertain, c.best.reason()
	case c.doubt != "":
		return Uncertain, c.doubt
	case c.best == inUndecoded:
		return Uncertain, c.best.reason()
	}
	return NoMatch, ""
}
