// In a real project this is a copy of the generated file.
export * from "../../../../../src/gen/run_function_pb.js";
