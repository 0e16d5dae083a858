package kafka

// groupAPIs are the requests of consumer groups, each declared as serve(0, 7, (*call).joinGroup).
func groupAPIs() []api { return nil }
