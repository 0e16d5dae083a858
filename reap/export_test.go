package reap

// SetFoldLimits lowers the numbers of streams that a fold holds in memory and puts in one record.
func (t *Trimmer) SetFoldLimits(merge, part int) { t.foldLimits = foldLimits{merge, part} }
