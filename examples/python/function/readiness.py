"""Reports whether a composed resource is ready. The XR waits until all of them are."""

from crossplane.function import resource
from crossplane.function.proto.v1 import run_function_pb2 as fnv1


def readiness(req: fnv1.RunFunctionRequest, name: str) -> fnv1.Ready:
    """Returns READY_TRUE if the resource is observed with the condition Ready=True.

    `name` is its key in the desired state.
    """
    condition = resource.get_condition(req.observed.resources.get(name), "Ready")
    return fnv1.READY_TRUE if condition.status == "True" else fnv1.READY_FALSE


def ready_if_observed(req: fnv1.RunFunctionRequest, name: str) -> fnv1.Ready:
    """Returns READY_TRUE if the resource exists.

    Use it for kinds without conditions, such as ConfigMap and Secret.
    """
    return fnv1.READY_TRUE if name in req.observed.resources else fnv1.READY_FALSE
