/** Serves the function natively over gRPC. The module does not use this file. */
import { serve } from "@crossplane-org/function-sdk-typescript";

import { compose } from "./function.ts";

serve(compose);
