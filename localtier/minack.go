package localtier

import "cmp"

// EffectiveAck returns the level that an append gets if it asks for ack: no less than the
// deployment's minimum, which strandline min-ack sets. It returns an unknown level unchanged.
func (w *Writer) EffectiveAck(ack Ack) Ack {
	if ack = cmp.Or(ack, w.configuredAck()); !ack.known() {
		return ack
	}
	return w.atLeastMinimum(ack)
}

// atLeastMinimum treats a minimum that it does not know as the strongest.
func (w *Writer) atLeastMinimum(ack Ack) Ack {
	switch least := Ack(w.opts.witness.MinAck()); {
	case least == AckDefault:
		return ack
	case least == AckMirrored && ack != AckShared:
		return AckMirrored
	}
	return AckShared
}
