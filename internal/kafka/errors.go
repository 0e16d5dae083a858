package kafka

// errorCode returns the code for an error of a request about topics. Group requests map their own
// errors, because clients expect the coordinator's codes there.
func errorCode(err error) int16 {
	if err == nil {
		return codeNone
	}
	return codeUnknownServerError
}
