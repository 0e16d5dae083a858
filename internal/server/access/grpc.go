package access

// AuthorizeCall checks the authorization headers of a gRPC call, and counts and logs the decision.
// Its errors are those of Authorize. The method is logged, so it must be a registered one.
func (t *Tokens) AuthorizeCall(authorization []string, scope, method, from string) error {
	v, e := t.decide(scope, authorization)
	t.count(v, e, attempt{what: method, from: from, scope: scope})
	if v != granted {
		return refusalError(v, scope)
	}
	return nil
}
