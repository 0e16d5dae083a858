// Package resumed names the producer that continues another after a gap in its sequence. The name
// records which append was refused, so that salvage can recognise that append in the log.
package resumed
