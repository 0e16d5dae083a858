package mirrortable

// Guards of the in-memory mirror that the simulator turns off through memory.Options.Skip.
const (
	GuardGateClosed   = "mirror: acquire closes the gate"
	GuardGateAtAbsorb = "mirror: only an absorb opens the gate"
	GuardMirroredRows = "mirror: no slot passes mirrored rows"
	GuardLaterPieces  = "mirror: an absorb keeps later pieces"
	GuardVoidPieces   = "mirror: a void keeps pieces"
	GuardLatePiece    = "mirror: a piece of an absorbed segment"
	GuardRetiredKey   = "mirror: retired key"
	GuardKeyInUse     = "mirror: key in use"
)
