// Package healing carries out self-healing. On the controller it drives a controller.Healer, proposes its decisions and writes them
// to the audit log. On every node it reports the disks and replicas that a plan needs.
package healing
