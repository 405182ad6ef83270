"""The template's function, which here also converts every observed resource."""

import grpc
from crossplane.function import resource
from crossplane.function.proto.v1 import run_function_pb2 as fnv1
from function import fn


class Runner(fn.FunctionRunner):
    async def RunFunction(
        self, req: fnv1.RunFunctionRequest, context: grpc.aio.ServicerContext
    ) -> fnv1.RunFunctionResponse:
        observed = req.observed.resources.values()
        objects = [resource.struct_to_dict(each.resource) for each in observed]
        self.log.info("observed", with_status=sum("status" in each for each in objects))
        return await super().RunFunction(req, context)


runner = Runner()
