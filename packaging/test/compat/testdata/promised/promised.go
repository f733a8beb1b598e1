// Package promised lists the names that joined the compatibility promise of broker/client after 0.6.0. Add a name, with
// its full type, only if programs outside this repository need it. Never change or remove a released line.
package promised

import "pim-ssh/broker/client"

// No name has joined yet. This older one shows the form.
var _ func(*client.Client) error = (*client.Client).Pin
