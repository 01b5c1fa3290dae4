package starling

// Order is what a deployment does with a release that its app has already. A deployment without one brings
// a release, and a stopped app runs again with it.
type Order string

// The orders.
const (
	OrderRestart Order = "restart" // start it anew on every machine
	OrderStop    Order = "stop"    // take the app away from all machines
	OrderStart   Order = "start"   // undo a stop
	OrderDelete  Order = "delete"  // take the app away from all machines, and then forget it
)

// StoppedTargets are the targets of a stopped app. They choose no machine, since no name begins with a dash, and
// programs of every version read them so.
const StoppedTargets = "name == -stopped-"

// Stopped reports whether an app is stopped, whose goal this is.
func (g *Goal) Stopped() bool { return g.Deploy.Targets == StoppedTargets }

// Check refuses options that an order does not have.
func (o *OrderOptions) Check(order Order) error {
	switch {
	case order == OrderDelete:
	case o.Force:
		return Invalidf("force", "only applies to delete, not to %s", order)
	case o.Data:
		return Invalidf("data", "only applies to delete, not to %s", order)
	}
	return nil
}

// OrderOptions are how an order is carried out.
type OrderOptions struct {
	AtOnce bool `json:"at_once,omitempty" doc:"Apply to all machines at once instead of in the waves of the app's strategy"`
	Force  bool `json:"force,omitempty" doc:"Delete the app even if it has an unfinished deployment, which is cancelled"`
	Data   bool `json:"data,omitempty" doc:"When deleting the app, also delete the contents of its data directory on its machines"`
}
