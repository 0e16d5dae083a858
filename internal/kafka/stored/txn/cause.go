package txn

// Cause is why a producer was fenced, other than by a successor. It is stored, and is a metric label.
type Cause string

// The causes.
const (
	TimedOut        Cause = ""
	Operator        Cause = "operator"
	NoCoordinator   Cause = "no-coordinator"
	RequestsLost    Cause = "requests-lost"
	RequestsInDoubt Cause = "requests-in-doubt"
	RowsInDoubt     Cause = "rows-in-doubt"
	OffsetsInDoubt  Cause = "offsets-in-doubt"
	Rebuild         Cause = "rebuild"
)

// Causes describes each cause for which the client is not responsible.
func Causes() map[Cause]string {
	return map[Cause]string{
		Operator:        "an operator aborted its transaction",
		NoCoordinator:   "its transaction was overdue, and the writer that should coordinate it ran for an hour without a Kafka listener",
		RequestsLost:    "the database has lost some of its requests",
		RequestsInDoubt: "the database failed over and the coordinator changed, so requests may have been lost",
		RowsInDoubt:     "a writer was replaced after the database failed over, so records may have been lost",
		OffsetsInDoubt:  "the database may have lost its group offsets",
		Rebuild:         "a rebuild may have undone its transactions",
	}
}

// Loses reports whether neither the client nor an operator chose to end the transaction.
func (c Cause) Loses() bool { return c != TimedOut && c != Operator }

// ErrLost is the kind of ErrFenced for a Cause that loses a transaction. Applications must not skip it.
var ErrLost error = lostError{}

type lostError struct{}

func (lostError) Error() string {
	return "the transaction may be lost; initialise the producer again, and check what it has committed"
}

func (lostError) Unwrap() error { return ErrFenced }
