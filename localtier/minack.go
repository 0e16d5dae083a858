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

func (w *Writer) atLeastMinimum(ack Ack) Ack { return raiseAck(ack, Ack(w.opts.witness.MinAck())) }

// raiseAck treats a minimum that it does not know as the strongest.
func raiseAck(ack, least Ack) Ack {
	switch {
	case least == AckDefault:
		return ack
	case least == AckMirrored && ack != AckShared:
		return AckMirrored
	}
	return AckShared
}
