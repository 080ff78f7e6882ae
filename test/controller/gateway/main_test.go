// Package gateway tests the Gateway API with complete controllers.
package gateway

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/controllertest"
)

func TestMain(m *testing.M) { controllertest.Main(m) }
