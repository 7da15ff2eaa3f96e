package cluster

import (
	"maps"
	"testing"

	"millrace/test/lab"
)

func TestN70DeviceThatHangsBelowExt4HoldsUpNoOtherDirectory(t *testing.T) {
	hangDevice(t, lab.JournaledExt4)
}

func TestN70DeviceThatHangsBelowXFSHoldsUpNoOtherDirectory(t *testing.T) { hangDevice(t, lab.Xfs) }

func hangDevice(t *testing.T, fs lab.FileSystem) {
	lab.Run(t, 1, func(l *lab.Lab) {
		healthy, sick := l.NewDiskOf(fs), l.NewDiskOnDevice(fs)
		l.Need(healthy != nil && sick != nil)
		n := l.Nodes[0]
		maps.Copy(n.Settings, lab.HungDeviceSettings())
		n.Settings["log.dirs"] = healthy.DataDir + "," + sick.DataDir
		delete(n.Settings, "millrace.cluster.secret.file")
		l.StartAlone()

		lab.HungDevice{T: t, Broker: n.Broker, Healthy: healthy.DataDir, Sick: sick.DataDir, Hang: sick.Hang}.Check()
	})
}
